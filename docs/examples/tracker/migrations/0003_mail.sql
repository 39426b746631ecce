ALTER TABLE notice ADD mailed_at timestamptz;
UPDATE notice SET mailed_at = now();  -- nobody gets a mail about an old comment
