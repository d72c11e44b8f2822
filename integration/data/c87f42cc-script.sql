-- Stores every kind of state that a script has. The archive has this script's state, so its statements cannot change.
CREATE STREAM orders (customer VARCHAR KEY, placed BIGINT, item VARCHAR, units INT, weight DOUBLE, price DECIMAL(6, 2))
  WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', TIMESTAMP='placed');
CREATE TABLE customers (id VARCHAR PRIMARY KEY, country VARCHAR) WITH (KAFKA_TOPIC='customers', VALUE_FORMAT='JSON');
-- The columns that the registry has at the first start.
CREATE STREAM payments WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='AVRO');

-- The digests of inserted rows.
INSERT INTO customers VALUES ('ann', 'FR');

-- Groups without a window, with every aggregate.
CREATE TABLE totals WITH (KAFKA_TOPIC='totals', PARTITIONS=1) AS
  SELECT customer, AS_VALUE(customer) AS name, COUNT(*) AS n, SUM(units) AS units, SUM(price) AS paid,
    AVG(weight) AS weight, MIN(price) AS cheapest, MAX(weight) AS heaviest, COUNT_DISTINCT(item) AS kinds,
    EARLIEST_BY_OFFSET(item) AS first_item, LATEST_BY_OFFSET(item) AS last_item, COLLECT_LIST(units) AS all_units,
    COLLECT_SET(item) AS items, TOPK(units, 2) AS top, TOPKDISTINCT(units, 2) AS top_distinct, HISTOGRAM(item) AS counts
  FROM orders GROUP BY customer;

-- Stream time, and open windows that have written nothing yet.
CREATE TABLE tumbling WITH (KAFKA_TOPIC='tumbling', PARTITIONS=1) AS
  SELECT customer, AS_VALUE(customer) AS name, WINDOWSTART AS since, WINDOWEND AS till, SUM(units) AS units,
    COUNT_DISTINCT(item) AS kinds
  FROM orders WINDOW TUMBLING (SIZE 10 SECONDS, GRACE PERIOD 5 SECONDS) GROUP BY customer EMIT FINAL;

CREATE TABLE hopping WITH (KAFKA_TOPIC='hopping', PARTITIONS=1) AS
  SELECT customer, AS_VALUE(customer) AS name, WINDOWSTART AS since, WINDOWEND AS till, SUM(units) AS units,
    COUNT_DISTINCT(item) AS kinds
  FROM orders WINDOW HOPPING (SIZE 10 SECONDS, ADVANCE BY 5 SECONDS) GROUP BY customer;

CREATE TABLE sessions WITH (KAFKA_TOPIC='sessions', PARTITIONS=1) AS
  SELECT customer, AS_VALUE(customer) AS name, WINDOWSTART AS since, WINDOWEND AS till, SUM(units) AS units,
    COUNT_DISTINCT(item) AS kinds
  FROM orders WINDOW SESSION (4 SECONDS) GROUP BY customer;

-- The start of a joined table, and how far its skipped records are listed.
CREATE TABLE countries WITH (KAFKA_TOPIC='countries', PARTITIONS=1) AS
  SELECT c.country, AS_VALUE(c.country) AS name, SUM(o.units) AS units
  FROM orders o JOIN customers c ON o.customer = c.id GROUP BY c.country;

-- The rows that have passed a table's filter.
CREATE TABLE abroad WITH (KAFKA_TOPIC='abroad', PARTITIONS=1) AS
  SELECT id, AS_VALUE(id) AS name, country FROM customers WHERE country <> 'FR';

CREATE STREAM paid WITH (KAFKA_TOPIC='paid', VALUE_FORMAT='JSON', PARTITIONS=1) AS SELECT * FROM payments;
