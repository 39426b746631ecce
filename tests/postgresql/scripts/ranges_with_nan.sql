-- NaN is equal to itself, and above all numbers
WITH n (x) AS (VALUES (1.5), (2), ('Infinity'), ('NaN')),
    r (r) AS (SELECT numrange(a.x, b.x, sides) FROM n a, n b, unnest(ARRAY['[]', '()']) sides WHERE a.x <= b.x)
SELECT a.r, b.r, a.r && b.r, a.r @> b.r, a.r -|- b.r, a.r * b.r, a.r < b.r, a.r @> upper(b.r), upper(a.r) FROM r a, r b;
