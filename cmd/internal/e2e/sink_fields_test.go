//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/serde"
)

// sqlRig is a connection to the test's PostgreSQL server.
type sqlRig struct {
	*testing.T
	url  string
	conn *pgx.Conn
}

func openSQL(t *testing.T, database string) sqlRig {
	url := "postgres://city@" + port(5432) + "/" + database
	return sqlRig{t, url, connectTo(t, url+"?timezone=UTC")}
}

func (r sqlRig) run(statements string) {
	r.Helper()
	_, err := r.conn.Exec(r.Context(), statements)
	noError(r.T, err)
}

// rows returns the rows of a query as text, sorted.
func (r sqlRig) rows(query string) (text string, err error) {
	err = r.conn.QueryRow(r.Context(),
		"SELECT coalesce(string_agg(q::text, ' ' ORDER BY q::text), '') FROM ("+query+") q").Scan(&text)
	return text, err
}

func (r sqlRig) expect(query, want string) {
	r.Helper()
	wait(r.T, query, func() error {
		got, err := r.rows(query)
		if err == nil && got != want {
			err = fmt.Errorf("%.3000s", cmp.Diff(strings.Split(want, ") ("), strings.Split(got, ") (")))
		}
		return err
	})
}

func columnsOf(table string) string {
	return "SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' ORDER BY attnum) " +
		"FROM pg_attribute WHERE attnum > 0 AND attrelid = '" + table + "'::regclass"
}

func kill(t *testing.T, p *process) {
	noError(t, p.cmd.Process.Kill())
	<-p.done
}

// A table goes through an Avro topic into a table that the sink creates.
func TestTypedCopyInPostgres(t *testing.T) {
	startCoreWithRegistry(t)
	startDatabase(t)
	db := openSQL(t, "postgres")
	db.run(`CREATE TABLE a (id bigint, n int, price numeric(30,4), exact numeric, r real, d float8, ok boolean, s text,
			b bytea, u uuid, doc jsonb, day date, clock time, local timestamp, zoned timestamptz);
		INSERT INTO a VALUES (1, -1, 12345678901234567890123456.7891, 1.50, 0.1, 'NaN', true, '007', '\x00ff',
			gen_random_uuid(), '{"a": [1.0]}', '2026-01-02', '24:00', '2026-01-02 03:04:05.678901', '2026-01-02 03:04+02');
		INSERT INTO a (id, s, doc, day, local, zoned) VALUES (2, '', '"1"', 'infinity', '-infinity', 'infinity')`)
	startConnectors(t, []string{"TZ=Europe/Paris"}, fmt.Sprintf(`schemaRegistry: {urls: [%q]}
connectors:
- {name: in, topic: orders, from: {url: %q, table: a, column: id, every: 2s, format: avro}}
- {name: out, topics: [orders], postgres: {url: %[2]q, table: b, rows: fields, key: [id], createTable: true,
   addColumns: true}}`, "http://"+port(8081), db.url))
	for _, change := range []string{"", "ALTER TABLE a ADD more int; INSERT INTO a (id, more) VALUES (3, 3)"} {
		db.run(change)
		rows, err := db.rows("TABLE a")
		columns, failure := db.rows(columnsOf("a"))
		noError(t, err, failure)
		db.expect("TABLE b", rows)
		db.expect(columnsOf("b"), columns)
	}
}

// The sink changes no table unless it is asked to, and rejects only the records that are at fault.
func TestFieldsInOwnTablesOfPostgres(t *testing.T) {
	client := startCoreWithRegistry(t)
	startDatabase(t)
	db := openSQL(t, "postgres")
	db.run(`CREATE TABLE own (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, deviceid text NOT NULL, tags text[],
			twice int GENERATED ALWAYS AS (2 * id) STORED); CREATE TABLE loose (id int); CREATE TABLE log (id int)`)
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "one")
	noError(t, err)
	for _, r := range [][2]string{
		{"1", `{"deviceId":"a","tags":["x\"",null],"twice":0}`}, {"2", `{"deviceId":"b","tags":["big"]}`},
		{`{"id":3}`, `{"deviceId":"c"}`}, {`{"id":3}`, ""}, {"2", `{"deviceId":"d","tags":["__debezium_unavailable_value"]}`},
		{"4", `{"tags":[]}`}, {"five", `{"deviceId":"e"}`}, {"6", "no JSON"}, {"\x00\x07", ""},
		{"8", `{"deviceId":"__debezium_unavailable_value"}`}, {"9", `{"id":9,"deviceId":"f","new":1.5}`},
	} {
		record := &kgo.Record{Topic: "one", Key: []byte(r[0])}
		if r[1] != "" {
			record.Value = []byte(r[1])
		}
		noError(t, client.ProduceSync(t.Context(), record).FirstErr())
	}
	config := "connectors:\n"
	for table, settings := range map[string]string{
		"own": "key: [id]", "absent": "key: [id]", "loose": "key: [id], columns: [id]", "log": "columns: [id]",
	} {
		config += fmt.Sprintf("- {name: %s, topics: [one], postgres: {url: %q, table: %[1]s, rows: fields, %[3]s}}\n",
			table, db.url, settings)
	}
	startConnectors(t, nil, config)
	wait(t, "the connectors name the fix", func() error {
		return connectorsAre(map[string]string{"own": `run: ALTER TABLE "own" ADD COLUMN "new" numeric`, "log": written,
			"absent": "or set createTable: true", "loose": "a primary key or a unique index"})
	})
	db.run("ALTER TABLE own ADD new numeric")
	db.expect("TABLE own", `(1,a,"{""x\\"""",NULL}",2,) (2,d,{big},4,) (9,f,,18,1.5)`)
	db.expect("TABLE log", "(9)")
	for name, want := range map[string]string{"own": "6 5 0", "log": "1 8 2"} {
		wait(t, "the counters of "+name, func() error {
			s, err := connectorStatus(name)
			if got := fmt.Sprint(s.Written, s.Refused, s.Ignored); got != want {
				return errors.Join(err, fmt.Errorf("written, refused and ignored are %s, want %s", got, want))
			}
			return nil
		})
	}
}

// The server would round a decimal, and drop the offset of a time.
func TestFieldsKeepTheirValuesInPostgres(t *testing.T) {
	client := startCoreWithRegistry(t)
	startDatabase(t)
	db := openSQL(t, "postgres")
	db.run(`CREATE DOMAIN cents AS numeric(9, 2);
		CREATE TABLE t (id text PRIMARY KEY, a numeric(9, 2), b cents, c numeric(9, 2)[], d numeric, at timestamp)`)
	const decimal = `{"type":"bytes","logicalType":"decimal","precision":12,"scale":4}`
	schema := serde.Definition{Type: serde.Avro, Text: fmt.Sprintf(`{"type":"record","name":"R","fields":[
		{"name":"a","type":%s},{"name":"b","type":%[1]s},{"name":"c","type":{"type":"array","items":%[1]s}},
		{"name":"d","type":%[1]s},{"name":"at","type":"string"}]}`, decimal)}
	for i, numbers := range []string{
		`"a":1.2345,"b":1,"c":[]`, `"a":1,"b":-0.001,"c":[]`, `"a":1,"b":1,"c":[1,1.231]`, `"a":1.23,"b":-1.2,"c":[100]`,
	} {
		value := encodeWithSchema(t, "orders", schema, `{`+numbers+`,"d":1.2345,"at":"2026-01-01T10:00:00+02:00"}`)
		record := &kgo.Record{Topic: "orders", Key: fmt.Appendf(nil, `"k%d"`, i), Value: value}
		noError(t, client.ProduceSync(t.Context(), record).FirstErr())
	}
	startConnectors(t, nil, fmt.Sprintf("schemaRegistry: {urls: [%q]}\nconnectors: [{name: c, topics: [orders], "+
		"postgres: {url: %q, table: t, rows: fields, key: [id]}}]", "http://"+port(8081), db.url))
	wait(t, "the counters", func() error {
		s, err := connectorStatus("c")
		if s.Written != 1 || s.Refused != 3 {
			return errors.Join(err, fmt.Errorf("%d written and %d refused, want 1 and 3", s.Written, s.Refused))
		}
		return nil
	})
	db.expect("TABLE t", `(k3,1.23,-1.20,{100.00},1.2345,"2026-01-01 08:00:00")`)
}

// A trigger counts the changes, which repeated upserts would otherwise hide.
func TestUpsertsInPostgresAreExactlyOnce(t *testing.T) {
	const rounds, keys = 6, 200
	client := startCoreWithRegistry(t)
	startDatabase(t)
	db := openSQL(t, "postgres")
	db.run(`CREATE TABLE t (id bigint PRIMARY KEY, round int); CREATE TABLE audit (op text);
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (TG_OP); RETURN NULL; END';
		CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION note()`)
	config := fmt.Sprintf("schemaRegistry: {urls: [%q]}\nconnectors: [{name: c, topics: [orders], postgres: "+
		"{url: %q, table: t, rows: fields, key: [id]}}]", "http://"+port(8081), db.url)
	schema := func(field, typ string) serde.Definition {
		return serde.Definition{Type: serde.Avro,
			Text: fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":%q}]}`, field, typ)}
	}
	var ids [][]byte
	for id := range keys {
		ids = append(ids, encodeWithSchema(t, "keys", schema("id", "long"), fmt.Sprintf(`{"id":%d}`, id)))
	}
	connector := startConnectors(t, nil, config)
	for round := range rounds {
		var records []*kgo.Record
		value := encodeWithSchema(t, "orders", schema("round", "int"), fmt.Sprintf(`{"round":%d}`, round))
		for id, key := range ids {
			if records = append(records, &kgo.Record{Topic: "orders", Key: key, Value: value}); id%2 == 0 {
				records = append(records, &kgo.Record{Topic: "orders", Key: key})
			}
		}
		noError(t, client.ProduceSync(t.Context(), records...).FirstErr())
		if round%2 == 1 {
			db.expect(fmt.Sprint("SELECT max(round) >= ", round-1, " FROM t"), "(t)")
			kill(t, connector)
			evictMembers(t, client, "connect-c")
			connector = startConnectors(t, nil, config)
		}
	}
	db.expect("SELECT count(*), min(round), min(id % 2) FROM t", fmt.Sprintf("(%d,%d,1)", keys/2, rounds-1))
	db.expect("SELECT op, count(*) FROM audit GROUP BY op",
		fmt.Sprintf("(DELETE,%d) (INSERT,%d) (UPDATE,%d)", rounds*keys/2, (rounds+1)*keys/2, (rounds-1)*keys/2))
	connector.stop(syscall.SIGTERM)
}

// A character that the database's encoding lacks makes a dead letter.
func TestTextInAPostgresDatabaseWithAnotherEncoding(t *testing.T) {
	client := startCoreWithRegistry(t)
	startDatabase(t)
	openSQL(t, "postgres").run("CREATE DATABASE legacy ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0")
	db := openSQL(t, "legacy")
	db.run("CREATE TABLE t (name text, at timestamp)")
	for _, name := range []string{"été 21 °C €", "東京"} {
		value := fmt.Appendf(nil, `{"name":%q,"at":"Wed, 01 Jul 2026 14:30:00 +0200"}`, name)
		noError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: value}).FirstErr())
	}
	startConnectors(t, nil, fmt.Sprintf(
		"connectors: [{name: c, topics: [orders], postgres: {url: %q, table: t, rows: fields}}]", db.url))
	wait(t, "the counters", func() error {
		s, err := connectorStatus("c")
		if s.Written != 1 || s.Refused != 1 {
			return errors.Join(err, fmt.Errorf("%d written and %d refused, want 1 and 1", s.Written, s.Refused))
		}
		return nil
	})
	db.expect("SELECT encode(convert_to(name, 'UTF8'), 'hex'), at FROM t",
		fmt.Sprintf(`(%x,"2026-07-01 12:30:00")`, "été 21 °C €"))
}
