-- Checks and counts a batch. analytics/redis/batch.py creates it.

local function fail()
    error('this is not a batch of accesses', 0)
end

local function is_text(value)
    return type(value) == 'string' and value ~= ''
end

-- Raises an error if the value is not a number.
local function is_integer(value, limit)
    return value >= 0 and value < limit and value % 1 == 0
end

-- block: [epoch, number of the block, first, last, first, last, …]. Each pair is a run of consecutive event numbers,
-- relative to the start of the block.
local function check_block(block)
    if not is_text(block[1]) or not is_integer(block[2], MAX_NUMBER / BLOCK) or #block % 2 ~= 0 then
        fail()
    end
    for i = 3, #block, 2 do
        if not is_integer(block[i], BLOCK) or not is_integer(block[i + 1], BLOCK) or block[i] > block[i + 1] then
            fail()
        end
    end
end

-- values: {position of a dimension, followed by a value -> clicks by people}, such as {'1DE' -> 3}
local function check_values(values)
    if type(values) ~= 'table' then
        fail()
    end
    for key, count in pairs(values) do
        if not is_text(key) or #key < 2 or not is_integer(count, MAX_NUMBER) then
            fail()
        end
    end
end

-- section: the accesses of one quarter-hour and space, as [quarter-hour, day, space, values of all links, code, count,
-- bots, last access in microseconds, visitors, values, code, …]. Each code occurs once.
local function check_section(section)
    if not is_integer(section[1], MAX_NUMBER) or not is_integer(section[2], MAX_NUMBER)
        or type(section[3]) ~= 'string' or #section % 6 ~= 4 then
        fail()
    end
    check_values(section[4])
    for i = FIRST_LINK, #section, 6 do
        local visitors = section[i + 4]
        if not is_text(section[i]) or not is_integer(section[i + 1], MAX_NUMBER)
            or not is_integer(section[i + 2], MAX_NUMBER) or not is_integer(section[i + 3], 2 ^ 52)
            or type(visitors) ~= 'string' or #visitors % VISITOR ~= 0 then
            fail()
        end
        check_values(section[i + 5])
    end
end

local function check_texts(list)
    for i = 1, #list do
        if not is_text(list[i]) then
            fail()
        end
    end
end

-- update: an EpochUpdate of analytics/gaps.py
local function check_update(update)
    if not is_text(update[1]) or not is_text(update[2]) or not is_integer(update[3] + 1, MAX_NUMBER + 1)
        or not is_integer(update[4], 2) or not is_integer(update[5] + 1, MAX_NUMBER)
        or not is_integer(update[6] + 1, MAX_NUMBER + 1) then
        fail()
    end
end

-- Unpack a batch and check all of it before the first write: Redis does not undo the writes of a function that fails.
local function checked(packed)
    local blocks, foreign, requests, sections, updates, limits = unpack(cmsgpack.unpack(packed))
    for _, block in ipairs(blocks) do
        check_block(block)
    end
    check_texts(foreign)
    for _, group in ipairs(requests) do
        check_texts { group[1], group[2] }
        check_texts(group[3])
    end
    for _, section in ipairs(sections) do
        check_section(section)
    end
    for _, update in ipairs(updates) do
        check_update(update)
    end
    for i = 1, 2 do
        if not is_integer(limits[i], MAX_NUMBER) then
            fail()
        end
    end
    return blocks, foreign, requests, sections, updates, limits
end

-- count(batch), where batch is the msgpack of
--   [blocks of event numbers, event ids of other programs, groups of requests, sections, epoch updates, limits]
--   limits: [retention of requests in seconds, maximum number of requests]
--
-- If any event or request is known (already counted), nothing is counted, and the reply is [known event numbers, known
-- event ids, known requests]. The caller must remove their events from the batch and send it again. This function
-- cannot remove them, because the sections contain only sums.
--
-- Otherwise the whole batch is counted, and the reply is [number of requests that were not stored].
local function count(_, arguments)
    local is_valid, blocks, foreign, requests, sections, updates, limits = pcall(checked, arguments[1])
    if not is_valid then
        return redis.error_reply('ERR this is not a batch of accesses')
    end
    local known = { known_numbers(blocks), known_foreign(foreign), known_requests(requests) }
    if #known[1] + #known[2] + #known[3] > 0 then
        return known
    end
    local now = tonumber(redis.call('TIME')[1])
    store_events(blocks, foreign)
    local not_stored = store_requests(requests, now, limits[1], limits[2])
    for _, section in ipairs(sections) do
        count_section(section, math.floor(now / 86400))
    end
    store_progress(updates, now)
    redis.call('INCR', 'us:beat')
    return { not_stored }
end
