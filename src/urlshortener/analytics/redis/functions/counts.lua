-- Adds the accesses of a batch to the totals of each link, and to the records of each day.

-- ---- visitors

-- Add visitors to the HyperLogLog of a day. Returns how many visitors the day has now, or 0 if no visitor was new.
-- may_be_new: whether the HyperLogLog may not exist yet
local function add_to_sketch(code, day, visitors, may_be_new)
    local key, members = 'us:v:' .. code .. ':' .. day, {}
    for i = 1, #visitors, VISITOR do
        members[#members + 1] = visitors:sub(i, i + VISITOR - 1)
    end
    local changed, is_new = 0, may_be_new and redis.call('EXISTS', key) == 0
    in_slices(members, SLICE, function(_, ...)
        changed = changed + redis.call('PFADD', key, ...)
    end)
    if is_new then
        redis.call('EXPIRE', key, SKETCH_KEPT_SECONDS)
    end
    return changed > 0 and redis.call('PFCOUNT', key) or 0
end

-- Add visitors to the latest day: to the list in the record, or to a HyperLogLog if there are many.
-- Returns how many of them were new.
local function add_visitors(record, code, visitors)
    local listed, before = record[LISTED], record[VISITORS]
    if listed == '' and before > 0 then
        record[VISITORS] = math.max(before, add_to_sketch(code, record[DAY], visitors, false))
        return record[VISITORS] - before
    end
    for i = 1, #visitors, VISITOR do
        local visitor = visitors:sub(i, i + VISITOR - 1)
        if not listed:find(visitor, 1, true) then
            listed = listed .. visitor
        end
    end
    record[LISTED], record[VISITORS] = listed, #listed / VISITOR
    if #listed > MAX_LISTED then
        record[LISTED], record[VISITORS] = '', add_to_sketch(code, record[DAY], listed, true)
    end
    return record[VISITORS] - before
end

-- Returns the first day that may still receive events. Earlier days are closed: only the number of their visitors is
-- kept. The server's date (`today`) limits the result, so that a shortener whose clock is ahead cannot close days too
-- early.
local function first_open_day(record, today)
    return math.min(math.floor(record[LAST] / (QUARTERS * QUARTER_MICROSECONDS)), today + 1) - OPEN_DAYS
end

-- Make `day` the latest day of the record, and close the days before `first_open`.
local function begin_day(record, code, day, first_open)
    if record[LISTED] ~= '' then
        add_to_sketch(code, record[DAY], record[LISTED], true)
    end
    local days = { record[DAY], record[VISITORS], unpack(record, EARLIER) }
    for i = EARLIER, #record do
        record[i] = nil
    end
    for i = 1, #days, 2 do
        if days[i] < first_open then
            record[CLOSED] = record[CLOSED] + days[i + 1]
        else
            record[#record + 1], record[#record + 2] = days[i], days[i + 1]
        end
    end
    record[DAY], record[VISITORS], record[LISTED] = day, 0, ''
end

-- Add visitors to an open day before the latest one. Returns how many of them were new.
local function add_earlier_visitors(record, code, day, visitors)
    local count = add_to_sketch(code, day, visitors, true)
    for i = EARLIER, #record, 2 do
        if record[i] == day then
            local before = record[i + 1]
            record[i + 1] = math.max(before, count)
            return record[i + 1] - before
        end
    end
    record[#record + 1], record[#record + 2] = day, count
    return count
end

-- Add visitors to any day. Returns how many of them were new on that day, or 0 if the day is closed.
local function count_visitors(record, code, day, visitors, today)
    local first_open = first_open_day(record, today)
    if day < first_open then
        return 0
    elseif day < record[DAY] then
        return add_earlier_visitors(record, code, day, visitors)
    elseif day > record[DAY] then
        begin_day(record, code, day, first_open)
    end
    return add_visitors(record, code, visitors)
end

-- ---- records of days, see analytics/day_record.py

-- Keep only the most frequent values of a dimension, and count the others as `other`. Among equally frequent values,
-- new ones are kept. Otherwise, no new value could become frequent once the limit is reached.
local function remove_rare_values(record, dimension, limit, is_new)
    local keys, other = {}, dimension .. 'other'
    for key in pairs(record) do
        if #key > 1 and key:sub(1, 1) == dimension and key ~= other then
            keys[#keys + 1] = key
        end
    end
    table.sort(keys, function(one, two)
        if record[one] == record[two] then
            return is_new[one] ~= nil and is_new[two] == nil
        end
        return record[one] > record[two]
    end)
    for i = limit + 1, #keys do
        record[other] = (record[other] or 0) + record[keys[i]]
        record[keys[i]] = nil
    end
    record[dimension] = limit
end

-- Add clicks by value to a record. Rare values may be counted as `other`.
-- size: size of the stored record in bytes
local function add_values(record, values, size)
    local before, is_new = {}, {}
    for key, count in pairs(values) do
        if not record[key] and key:sub(2) ~= 'other' then
            local dimension = key:sub(1, 1)
            local distinct = record[dimension] or 0
            before[dimension] = before[dimension] or distinct
            record[dimension] = distinct + 1
            is_new[key] = true
        end
        record[key] = (record[key] or 0) + count
    end
    for dimension, distinct in pairs(before) do
        local limit = MAX_VALUES
        if size > MAX_VALUES_BYTES and UNBOUNDED[dimension] then
            limit = math.min(math.max(distinct, MIN_VALUES), MAX_VALUES)
        end
        if record[dimension] > limit then
            remove_rare_values(record, dimension, limit, is_new)
        end
    end
end

-- totals: {key of a total -> number to add}
local function add_to_record(packed, totals, values, size)
    local record = packed and cmsgpack.unpack(packed) or {}
    add_values(record, values, size)
    for key, number in pairs(totals) do
        if number > 0 then
            record[key] = (record[key] or 0) + number
        end
    end
    return record
end

-- The name of the record ALL_LINKS or TOP_LINKS of a space.
local function in_space(name, space)
    return space == '' and name or name .. ':' .. space
end

-- Update the record of TOP_LINKS. Its key '7' is a threshold: links with at most this many clicks may be missing.
-- clicks: {code -> all clicks of the link on this day}
local function update_top_links(key, name, clicks)
    local packed = redis.call('HGET', key, name)
    local top, has_changed = packed and cmsgpack.unpack(packed) or {}, false
    for code, count in pairs(clicks) do
        if count > (top['7'] or 0) then
            top['7' .. code], has_changed = count, true
        end
    end
    if not has_changed then
        return
    end
    local links = {}
    for link in pairs(top) do
        if link ~= '7' then
            links[#links + 1] = link
        end
    end
    if #links > 2 * TOP_LINKS_KEPT then
        table.sort(links, function(one, other) return top[one] > top[other] end)
        top['7'] = top[links[TOP_LINKS_KEPT]]
        for i = TOP_LINKS_KEPT + 1, #links do
            top[links[i]] = nil
        end
    end
    redis.call('HSET', key, name, cmsgpack.pack(top))
end

-- new_visitors: for each link of the section, how many of its visitors are new on this day
local function count_day(section, new_visitors)
    local day, key, codes = section[2], 'us:d:' .. section[2], {}
    local quarter = section[1] - QUARTERS * day
    local quarter_of_bots = '9b' .. quarter
    quarter = '9' .. quarter
    local total, clicks = { ['8c'] = 0, ['8b'] = 0, ['8v'] = 0, [quarter] = 0, [quarter_of_bots] = 0 }, {}
    for i = FIRST_LINK, #section, 6 do
        codes[#codes + 1] = section[i]
    end
    local is_new = redis.call('EXISTS', key) == 0
    in_slices(codes, SLICE, function(first, ...)
        local fields = {}
        for j, packed in ipairs(redis.call('HMGET', key, ...)) do
            local number = first + j - 1
            local i = FIRST_LINK + 6 * (number - 1)
            local count, bots = section[i + 1], section[i + 2]
            local totals = {
                ['8c'] = count,
                ['8b'] = bots,
                ['8v'] = new_visitors[number],
                [quarter] = count,
                [quarter_of_bots] = bots,
            }
            local record = add_to_record(packed, totals, section[i + 5], packed and #packed or 0)
            for name, added in pairs(totals) do
                total[name] = total[name] + added
            end
            clicks[section[i]] = record['8c']
            fields[2 * j - 1], fields[2 * j] = section[i], cmsgpack.pack(record)
        end
        redis.call('HSET', key, unpack(fields))
    end)
    local all_links = in_space(ALL_LINKS, section[3])
    local all = add_to_record(redis.call('HGET', key, all_links), total, section[4], 0)
    redis.call('HSET', key, all_links, cmsgpack.pack(all))
    update_top_links(key, in_space(TOP_LINKS, section[3]), clicks)
    if is_new then
        redis.call('EXPIREAT', key, (day + DAYS_KEPT) * 86400)
    end
end

-- section: the accesses of one quarter-hour and space, see check_section in batch.lua
local function count_section(section, today)
    local day, keys, new_visitors = section[2], {}, {}
    for i = FIRST_LINK, #section, 6 do
        keys[#keys + 1] = 'us:r:' .. section[i]
    end
    in_slices(keys, SLICE, function(first, ...)
        local records, scores = {}, {}
        for j, packed in ipairs(redis.call('MGET', ...)) do
            local record = packed and cmsgpack.unpack(packed) or { 0, 0, 0, 0, 0, 0, 0, 0, '' }
            local i = FIRST_LINK + 6 * (first + j - 2)
            local code, count, last, visitors = section[i], section[i + 1], section[i + 3], section[i + 4]
            record[COUNT] = record[COUNT] + count
            record[BOTS] = record[BOTS] + section[i + 2]
            if last > record[LAST] then
                record[LAST] = last
            end
            new_visitors[first + j - 1] = visitors ~= '' and count_visitors(record, code, day, visitors, today) or 0
            records[2 * j - 1], records[2 * j] = keys[first + j - 1], cmsgpack.pack(record)
            scores[2 * j - 1], scores[2 * j] = -record[COUNT], code
        end
        redis.call('MSET', unpack(records))
        redis.call('ZADD', 'us:top', unpack(scores))
    end)
    if day >= today - OPEN_DAYS and day <= today + 1 then -- the clock of a shortener may be ahead
        count_day(section, new_visitors)
    end
end

-- strip(day, cursor, count) -> [next cursor ('0' at the end), number of links whose breakdown was deleted]
-- Check about `count` links, and delete their breakdowns of this day (clicks by source, country and so on), to free
-- memory. Totals and quarter-hours are kept.
local function strip(_, arguments)
    local key = 'us:d:' .. arguments[1]
    local cursor, found = unpack(redis.call('HSCAN', key, arguments[2], 'COUNT', arguments[3]))
    local stripped = 0
    for i = 1, #found, 2 do
        local kept, has_values = {}, false
        for name, number in pairs(cmsgpack.unpack(found[i + 1])) do
            if name >= '7' then
                kept[name] = number
            else
                has_values = true
            end
        end
        if has_values and found[i]:sub(1, 1) ~= ALL_LINKS then
            redis.call('HSET', key, found[i], cmsgpack.pack(kept))
            stripped = stripped + 1
        end
    end
    return { cursor, stripped }
end

-- sweep(count): check about `count` more links, and delete their lists of visitors if the day of the list is closed.
-- Usually, the next access to a link deletes its list. Without further accesses, the list would remain, and it
-- identifies visitors.
local function sweep(_, arguments)
    local first_open = math.floor(redis.call('TIME')[1] / 86400) - OPEN_DAYS
    local swept = redis.call('GET', 'us:swept') or 0
    local cursor, found = unpack(redis.call('ZSCAN', 'us:top', swept, 'COUNT', arguments[1]))
    redis.call('SET', 'us:swept', cursor)
    for i = 1, #found, 2 do
        local packed = redis.call('GET', 'us:r:' .. found[i]) -- false if Redis has evicted it
        local record = packed and cmsgpack.unpack(packed)
        if record and record[LISTED] ~= '' and record[DAY] < first_open then
            record[LISTED] = ''
            redis.call('SET', 'us:r:' .. found[i], cmsgpack.pack(record))
        end
    end
end
