-- What a thousand users have left: memories, and the checkpoints of their threads.
INSERT INTO store (prefix, key, value)
SELECT 'memories.' || n % 1000, n, jsonb_build_object('fact', 'fact ' || n) FROM generate_series(1, :rows) n;
INSERT INTO checkpoints (thread_id, checkpoint_id, checkpoint)
SELECT 'past-' || n / 10, n, jsonb_build_object('channel_versions', jsonb_build_object('said', n::text))
FROM generate_series(1, :rows) n;
INSERT INTO checkpoint_blobs (thread_id, channel, version, type, blob)
SELECT thread_id, 'said', checkpoint_id, 'msgpack', '\x90' FROM checkpoints;
INSERT INTO checkpoint_writes (thread_id, checkpoint_id, task_id, idx, channel, type, blob)
SELECT thread_id, checkpoint_id, 'task', 0, 'said', 'msgpack', '\x90' FROM checkpoints;
