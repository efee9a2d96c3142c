//go:build e2e && debezium

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// loadtest/debezium/run.sh installs Kafka Connect and Debezium, and runs this test. Both connectors have the settings
// of the manual.
func TestDebeziumIntoPostgres(t *testing.T) {
	client, server, dir := startCoreWithInput(t), startDatabase(t), t.TempDir()
	admin := openSQL(t, "postgres")
	for _, statement := range []string{"ALTER SYSTEM SET wal_level = logical", "CREATE DATABASE shop",
		"CREATE DATABASE copy"} {
		admin.run(statement)
	}
	server.stop()
	server.start()
	from, to := openSQL(t, "shop"), openSQL(t, "copy")
	from.run(`CREATE TYPE mood AS ENUM ('calm', 'busy');
		CREATE TABLE orders (id bigserial PRIMARY KEY, n smallint DEFAULT 5, price numeric(12,2), exact numeric, r real,
			d float8, ok boolean, name varchar(40), photo bytea, u uuid, doc jsonb, tags text[], m mood, day date, clock time,
			local timestamp, zoned timestamptz, span interval, big text NOT NULL DEFAULT '');
		INSERT INTO orders (n, big) SELECT NULL, string_agg(md5(i::text), '') FROM generate_series(1, 1000) i;
		INSERT INTO orders (local, zoned) VALUES ('infinity', '-infinity'), ('-infinity', 'infinity')`)
	change := func() {
		from.run(`INSERT INTO orders (price, exact, r, d, ok, name, photo, u, doc, tags, m, day, clock, local, zoned, span)
			SELECT i - 100.25, i + 0.125, i / 3.0, i / 7.0, i % 2 = 0, 'Zoé "' || i, int4send(i), gen_random_uuid(),
				jsonb_build_object('i', i), ARRAY['a,b', NULL], 'busy', '1969-12-01'::date + i, localtime, localtimestamp, now(),
				'90 minutes' FROM generate_series(1, 300) i;
			UPDATE orders SET price = coalesce(price, 0) + 1, n = nullif(id % 3, 1) WHERE id % 3 < 2;
			UPDATE orders SET id = -id WHERE id > 2 AND id % 50 = 0;
			DELETE FROM orders WHERE id > 2 AND random() < 0.1`)
	}
	equal := func() {
		t.Helper()
		want, err := from.rows("TABLE orders")
		noError(t, err)
		to.expect("TABLE orders", want)
	}

	page, err := os.ReadFile(filepath.Join(root(t), "docs", "data", "connect-postgres-fields.md"))
	number := portNumber(5432)
	here := strings.NewReplacer("db-1", "127.0.0.1", "=5432", "="+number, "db-2", port(5432), "debezium\n", "city\n")
	block := func(language string) string {
		return here.Replace(regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(string(page))[1])
	}
	_, failure := kadm.NewClient(client).CreateTopic(t.Context(), 3, 1, nil, "shop.public.orders")
	noError(t, err, failure, os.WriteFile(dir+"/source.properties", []byte(block("properties")), 0o644),
		os.WriteFile(dir+"/worker.properties", fmt.Appendf(nil, `bootstrap.servers=%s
listeners=http://%s
offset.storage.file.filename=%s/offsets
offset.flush.interval.ms=1000
plugin.discovery=service_load
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
`, port(9092), port(8083), dir), 0o644))
	startDebezium := func() *process {
		return launch(t, "", nil, "java", "-XX:TieredStopAtLevel=1", "-Xmx512m",
			"-cp", root(t)+"/.data/debezium/jars/*",
			"org.apache.kafka.connect.cli.ConnectStandalone", dir+"/worker.properties", dir+"/source.properties")
	}

	change()
	debezium, sink := startDebezium(), startConnectors(t, nil, block("yaml"))
	equal() // the snapshot
	for round := range 4 {
		change()
		awaitConnector(t, "orders", 1)
		switch change(); round {
		case 1:
			from.run("ALTER TABLE orders ADD coupon text; UPDATE orders SET coupon = 'SUMMER' WHERE id % 5 = 0")
		case 2:
			kill(t, debezium)
			change()
			debezium = startDebezium()
		}
		kill(t, sink)
		evictMembers(t, client, "connect-orders")
		sink = startConnectors(t, nil, block("yaml"))
	}
	from.run("INSERT INTO orders (name) VALUES ('last')")
	equal()
	if topics, err := kadm.NewClient(client).ListTopics(t.Context()); err != nil || topics.Has("sluice.dead-letter") {
		t.Errorf("there are dead letters: %v", err)
	}
}
