-- The functions that clients can call. Their version must be the same as in the first line of layout.lua.

redis.register_function('shortener_count_v6', count)
redis.register_function('shortener_done_v6', done)
redis.register_function('shortener_sweep_v6', sweep)
redis.register_function { function_name = 'shortener_strip_v6', callback = strip, flags = { 'allow-oom' } }
redis.register_function { function_name = 'shortener_counted_v6', callback = counted, flags = { 'no-writes' } }
redis.register_function { function_name = 'shortener_top_v6', callback = top, flags = { 'no-writes' } }
redis.register_function { function_name = 'shortener_quarters_v6', callback = quarters, flags = { 'no-writes' } }
redis.register_function { function_name = 'shortener_days_v6', callback = days, flags = { 'no-writes' } }
