-- Read-only functions for the API.

-- top(offset, limit) -> [number of all links, code, its Record, code, its Record, …], most accesses first
local function top(_, arguments)
    local offset, limit = tonumber(arguments[1]), tonumber(arguments[2])
    local answer = { redis.call('ZCARD', 'us:top') }
    for _, code in ipairs(redis.call('ZRANGE', 'us:top', offset, offset + limit - 1)) do
        answer[#answer + 1] = code
        answer[#answer + 1] = redis.call('GET', 'us:r:' .. code)
    end
    return answer
end

-- quarters(code, first span, last span, retention of quarter-hours in seconds)
-- -> [latest quarter-hour, its count, span, its hash, span, its hash, …]
-- Returns the accesses that v4 counted in each quarter-hour. See us:q in layout.lua for the spans and their hashes. The
-- latest quarter-hour is not in any hash. Only spans that can exist are read, whatever range is requested.
local function quarters(_, arguments)
    local code = arguments[1]
    local packed = redis.call('GET', 'us:r:' .. code)
    if not packed then
        return {}
    end
    local record = cmsgpack.unpack(packed)
    local last_day = math.floor(record[QUARTER] / QUARTERS)
    local oldest_kept_day = math.floor((redis.call('TIME')[1] - arguments[4]) / 86400)
    local first_span = math.max(tonumber(arguments[2]), math.floor(oldest_kept_day / SPAN_DAYS))
    local last_span = math.min(tonumber(arguments[3]), math.floor(last_day / SPAN_DAYS))
    local answer = { record[QUARTER], math.floor(last_day / SPAN_DAYS) < first_span and 0 or record[IN_QUARTER] }
    for span = first_span, last_span do
        answer[#answer + 1] = span
        answer[#answer + 1] = redis.call('HGETALL', 'us:q:' .. code .. ':' .. span)
    end
    return answer
end

-- days(first day, last day, code, code, …) -> msgpack of [[day, code, its DayRecord], …], without missing records
-- The answer is one string, because the client is slow to parse hundreds of replies.
local function days(_, arguments)
    local found = {}
    for day = tonumber(arguments[1]), tonumber(arguments[2]) do
        for i, packed in ipairs(redis.call('HMGET', 'us:d:' .. day, unpack(arguments, 3))) do
            if packed then
                found[#found + 1] = '\147' .. cmsgpack.pack(day, arguments[i + 2]) .. packed -- an array of 3 items
            end
        end
    end
    return '\221' .. struct.pack('>I4', #found) .. table.concat(found) -- an array with a length of 4 bytes
end
