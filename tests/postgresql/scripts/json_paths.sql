-- in both executors
CREATE TABLE doc (j jsonb);
INSERT INTO doc VALUES ('[{"a": 1}, 2, {"a": 3}]'), ('[1, "x", -3]'), ('{"a": [{"a": -1}, [2]], "b": "xy"}'), ('[]'), ('0');
-- the items before an error, the steps after .**, and keywords in any case
SELECT j, p::jsonpath::text, jsonb_path_query_array(j, p::jsonpath, '{"to": 1}', true),
    jsonb_path_query_first(j, p::jsonpath, '{"to": 1}', true), jsonb_path_exists(j, p::jsonpath, '{"to": 1}', true)
FROM doc, unnest(ARRAY['strict $[*].a', '$.abs()', 'strict $[0, 7, 1]', 'strict -$[*]', '$.keyvalue().key', 'strict $[*].*',
    'exists($.abs())', 'strict exists($[*].abs())', 'strict $.**.a', 'strict $.**[1]', 'strict $.**[*]', 'strict $.**.*',
    'strict $.**.size()', 'strict $.** ? (!(exists(@.a)))', 'strict $.b.**', '$.**{last}', '$[LAST]', 'STRICT $[0 TO $to]',
    '$.Type()', '$ STARTS WITH "x"', '$.b LIKE_REGEX "X" FLAG "i"', '($ > 1) IS UNKNOWN', '$.A', '1 % $']) AS p;
SELECT jsonb_path_query('[{"a": 1}, 2, {"a": 3}]', 'strict $[*].a', '{}', true);
SELECT jsonb_path_query('[{"a": "x"}, 2]', 'strict $[*].a.abs()');
SELECT jsonb_path_exists('[1, "x"]', '$.abs()'), '[{"a": true}, 2]'::jsonb @@ 'strict $[*].a';
SELECT jsonb_path_query('0', '1 % $');
SELECT length(jsonb_path_query('"2"', '$.double()')::text);
SELECT '$ == TRUE'::jsonpath;
SELECT '$.**{1.5}'::jsonpath;
SELECT '$ ? (@ like_regex "(")'::jsonpath;
SELECT '"("'::jsonb @? '$ ? (@ like_regex "(")';
SELECT '"("'::jsonb @? '$ ? (@ like_regex "(" flag "q")';
SELECT '"a"'::jsonb @? '$ ? (@ like_regex "a" flag "z")';
