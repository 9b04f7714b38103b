#!lua name=shortener_counting_v6

-- Counts accesses. Each batch is counted by one function call, which is atomic on the master and on its replicas.
--
-- The version is part of the name of the library and of each function, so that old and new processes can run side by
-- side. If you change the functions or the stored data, increase the version here and in register.lua: Redis keeps a
-- loaded library, and ignores a new one with the same version. The formats of v1 and v2 are not supported, because no
-- release wrote them.
--
-- All keys begin with `us:`. They are not passed as KEYS, because they depend on the content of the batch. This works
-- if one server has all keys (a single Redis, or a master with replicas), but not with Redis Cluster.
--
--   us:top               sorted set   code -> negative number of accesses, so that the most followed links come first
--   us:r:<code>          string       msgpack of a Record: the totals of a link, see below
--   us:v:<code>:<day>    HyperLogLog  visitors of an open day. If the latest day has few, the Record lists them instead
--   us:q:<code>:<span>   hash         accesses in a span of 32 days, counted by v4 and kept until they expire:
--                                     day of the span -> msgpack of {quarter-hour of the day + 1 -> accesses}
--   us:e:<epoch>         hash         number of a block of events -> `full` if all of them are counted, or `partial`.
--                                     An epoch is one run of a process that writes events
--   us:b:<epoch>:<block> bitmap       the counted event numbers of a partial block
--   us:d:<day>           hash         code -> msgpack of a DayRecord, see analytics/day_record.py
--   us:i:<event id>      string       exists if this event of another program was counted in the last 24 hours
--   us:x:<slot>:<shard>  set          counted requests whose events occurred in this time slot, as hashes of request id
--                                     and code
--   us:x:<period>        integer      number of requests stored in this period, which is as long as REQUEST_ID_WINDOW
--   us:progress          hash         epoch -> msgpack of an EpochProgress, see analytics/gaps.py
--   us:swept             integer      the cursor with which the next call of `sweep` continues
--   us:beat              integer      increases with every batch. So WAIT has a write to wait for, even if all events
--                                     of the batch are duplicates
--
-- Calling a small Redis command takes longer than executing it, and each argument takes as long as ten lines of Lua. So
-- the client sums a batch by code (analytics/redis/batch.py), one command reads or writes many codes, and the values
-- that change with every access are packed into one string.

local BLOCK = 65536 -- event numbers in one bitmap
local EPOCH_KEPT_SECONDS = 14 * 86400
local EPOCH_TOUCHED_EVERY_SECONDS = 3600
local FOREIGN_ID_KEPT_SECONDS = 86400
local OPEN_DAYS = 8 -- events older than 7 days are never sent
local SKETCH_KEPT_SECONDS = 10 * 86400 -- a sketch is a HyperLogLog of visitors
local QUARTERS = 96 -- quarter-hours of a day
local QUARTER_MICROSECONDS = 900 * 1000000
local SPAN_DAYS = 32 -- days in one hash of v4's quarter-hours
local MAX_NUMBER = 2 ^ 48
local SNAPSHOT_SECONDS = 60 -- see EpochProgress in analytics/gaps.py
local SLICE = 1000 -- Lua's stack limits the number of arguments of one command
local FIRST_LINK = 5 -- position of the first link in a section, see check_section
local VISITOR = 8 -- length of a visitor: a comma and seven characters of a hash
local DAYS_KEPT = 31 -- maximum. Closed days move to the links database earlier, unless it is unavailable
local MAX_VALUES = 200 -- for each link, day and dimension
local MAX_VALUES_BYTES = 5120 -- in a larger record, a new source or city replaces a rare one. Large records are slow
local MIN_VALUES = 50 -- a dimension may have this many values even in a larger record
local UNBOUNDED = { ['0'] = true, ['5'] = true } -- source and city: dimensions with any number of values
local TOP_LINKS_KEPT = 1000 -- the record of TOP_LINKS is reduced to this many links when it has more than twice as many
local ALL_LINKS, TOP_LINKS = '#', '#top' -- used in us:d instead of a code, see analytics/day_record.py
local MAX_LISTED = 16 * VISITOR -- a longer list costs more to write with every access than a HyperLogLog

-- The positions of the fields in a Record. From EARLIER on, it has pairs: an earlier day that is still open, and the
-- number of its visitors.
local COUNT, LAST, BOTS, CLOSED, QUARTER, IN_QUARTER, DAY, VISITORS, LISTED, EARLIER = 1, 2, 3, 4, 5, 6, 7, 8, 9, 10
--   LAST                 time of the last access, in microseconds since 1970
--   CLOSED               number of visitors of all closed days
--   QUARTER, IN_QUARTER  the latest quarter-hour that v4 counted, and its accesses, which are not in us:q
--   DAY, VISITORS        the latest day with visitors, and the number of its visitors
--   LISTED               the visitors of DAY, or '' if they are in us:v

local function in_slices(list, size, use)
    for i = 1, #list, size do
        use(i, unpack(list, i, math.min(i + size - 1, #list)))
    end
end
