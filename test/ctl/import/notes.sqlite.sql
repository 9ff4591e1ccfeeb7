PRAGMA foreign_keys = OFF;
CREATE TABLE Users (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  name VARCHAR(3) NOT NULL UNIQUE DEFAULT 'it''s',
  active BOOLEAN DEFAULT TRUE,
  score REAL CHECK (score <> 5),
  big INT,
  price DECIMAL(4, 1),
  joined DATETIME DEFAULT CURRENT_TIMESTAMP,
  photo BLOB
);
INSERT INTO Users VALUES
  (1, 'a"\N' || char(9, 10, 13, 1, 233, 128512), 0, 0.1 + 0.2, 9223372036854775807, 1.25, '2024-02-29 23:30:00.5+02:00', x'00ff'),
  (2, '', NULL, -9e999, NULL, 3, '2024-01-01', 'abcd'),
  (7, 'deleted', 1, 0, 0, 0, NULL, NULL);
DELETE FROM Users WHERE id = 7;
CREATE TABLE "odd ""`name" ("select" INTEGER, owner INT REFERENCES users (ID) ON DELETE CASCADE, twice AS (owner * 2));
INSERT INTO "odd ""`name" VALUES (1, 1), ('n/a', 1);
CREATE UNIQUE INDEX partial ON "odd ""`name" (owner) WHERE "select" = 1;
CREATE TABLE orphans (a TEXT, b INT REFERENCES Users, PRIMARY KEY (b, a)) WITHOUT ROWID;
INSERT INTO orphans VALUES ('x', 99);
CREATE TABLE empty (id INTEGER PRIMARY KEY);
CREATE VIEW names AS SELECT name FROM Users;
CREATE VIRTUAL TABLE search USING fts5 (body);
INSERT INTO search VALUES ('full text');
