-- For a first try: Ada's cookie is session=ada-secret.
INSERT INTO person VALUES ('ada'), ('bob');
INSERT INTO login VALUES (encode(sha256('ada-secret'), 'hex'), 'ada');
INSERT INTO issue (title, assignee) VALUES ('Login fails', 'ada'), ('Dark mode', 'bob');
