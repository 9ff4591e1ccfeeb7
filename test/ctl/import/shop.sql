CREATE EXTENSION citext;
CREATE SCHEMA "Odd ""schema" AUTHORIZATION "shop owner";
SET ROLE "shop owner";
CREATE TABLE orders (
  id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  item citext DEFAULT 'café',
  doubled int GENERATED ALWAYS AS (id * 2) STORED,
  weight float8 DEFAULT random(),
  ordered timestamptz DEFAULT now() - interval '1 day' * random() * 365,
  delay interval DEFAULT '-1 day -2 hours',
  price money DEFAULT 1234.5
);
INSERT INTO orders SELECT FROM generate_series(1, 500);
-- system_user is reserved since PostgreSQL 16.
CREATE TABLE "Odd ""schema"."it's; a.table" ("system_user" text, "b\ %s" bytea);
ALTER TABLE "Odd ""schema"."it's; a.table" REPLICA IDENTITY FULL;
INSERT INTO "Odd ""schema"."it's; a.table" VALUES ('', '\x00'), (NULL, NULL), (NULL, NULL);
CREATE TABLE events (id serial PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE events_old PARTITION OF events FOR VALUES FROM (0) TO (5);
CREATE TABLE events_new PARTITION OF events DEFAULT;
INSERT INTO events SELECT FROM generate_series(1, 10);
-- A restore puts the columns of child in another order.
CREATE TABLE parent (a int PRIMARY KEY);
CREATE TABLE child (b int PRIMARY KEY) INHERITS (parent);
ALTER TABLE parent ADD c int;
INSERT INTO child VALUES (1, 2, 3);
CREATE UNLOGGED TABLE cache (key text, size int GENERATED ALWAYS AS (length(key)) STORED);
INSERT INTO cache VALUES ('first');
CREATE MATERIALIZED VIEW totals AS SELECT count(*)::int AS n FROM events;
CREATE MATERIALIZED VIEW report AS SELECT n FROM totals;
SELECT lo_from_bytea(4242, convert_to(repeat('x', 1100000), 'UTF8'));
GRANT SELECT ON orders TO readers;
RESET ROLE;
CREATE TABLE ddl_log (id serial PRIMARY KEY, tag text);
CREATE FUNCTION log_ddl() RETURNS event_trigger LANGUAGE plpgsql
  AS 'BEGIN INSERT INTO public.ddl_log (tag) VALUES (tg_tag); END';
CREATE EVENT TRIGGER log_ddl ON ddl_command_end EXECUTE FUNCTION log_ddl();
