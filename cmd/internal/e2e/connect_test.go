//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// database is a PostgreSQL server of its own. It refuses to run as root, so that it gets the user that its package has made.
type database struct {
	t    *testing.T
	dir  string
	bin  string
	user *syscall.Credential
}

func startDatabase(t *testing.T) *database {
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if err != nil || len(found) == 0 {
		t.Fatal("PostgreSQL is missing: apt-get install postgresql")
	}
	dir, err := os.MkdirTemp("", "postgres") // the way to a test's own directory is closed to others
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	logOnFailure(t, filepath.Join(dir, "*log"))
	d := &database{t: t, dir: dir, bin: found[len(found)-1]}
	if os.Geteuid() == 0 {
		who, err := user.Lookup("postgres")
		if err != nil {
			t.Fatal(err)
		}
		uid, _ := strconv.Atoi(who.Uid)
		gid, _ := strconv.Atoi(who.Gid)
		d.user = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		if err := os.Chown(dir, uid, gid); err != nil {
			t.Fatal(err)
		}
	}
	d.run("initdb", "-D", dir+"/data", "-U", "city", "-A", "trust", "--no-sync")
	d.start()
	t.Cleanup(d.stop)
	return d
}

func (d *database) run(program string, args ...string) {
	d.t.Helper()
	c := exec.Command(filepath.Join(d.bin, program), args...)
	c.Dir, c.SysProcAttr = d.dir, &syscall.SysProcAttr{Credential: d.user}
	log, err := os.OpenFile(filepath.Join(d.t.TempDir(), program), os.O_CREATE|os.O_RDWR, 0o644) // a pipe would stay open with the server
	if err != nil {
		d.t.Fatal(err)
	}
	defer log.Close()
	c.Stdout, c.Stderr = log, log
	if err := c.Run(); err != nil {
		said, _ := os.ReadFile(log.Name())
		d.t.Fatalf("%s: %v\n%s", program, err, said)
	}
}

func (d *database) start() {
	at := portNumber(5432)
	d.run("pg_ctl", "-D", d.dir+"/data", "-w", "-t", "60", "-l", d.dir+"/log", "-o", "-p "+at+" -h 127.0.0.1 -k "+d.dir, "start")
}

// stop ends the server as a power cut does: what it has not synced is gone, and it recovers when it starts.
func (d *database) stop() { d.run("pg_ctl", "-D", d.dir+"/data", "-w", "-m", "immediate", "stop") }

// Readings come while the database and the connector are killed in turn. Each is in the table once.
func TestReadingsInPostgres(t *testing.T) {
	const batches, size = 60, 500
	sluice, dir := filepath.Join(root(t), "bin", "sluice"), t.TempDir()
	node := launch(t, "sluice core", nil, sluice, "core", "--data", filepath.Join(dir, "core"), "--kafka", port(9092), "--node", port(9093), "--http", port(9644))
	base := startDatabase(t)
	url := "postgres://city@" + port(5432) + "/postgres"
	file := filepath.Join(dir, "connect.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "core: [%q]\nconnectors:\n- {name: city, topics: [mqtt], postgres: {url: %q, table: readings}}\n", port(9092), url), 0o644); err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(port(9092)), kgo.DefaultProduceTopic("mqtt"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if created, err := kadm.NewClient(client).CreateTopic(t.Context(), 4, 1, nil, "mqtt"); err != nil || created.Err != nil {
		t.Fatal(err, created.Err)
	}
	connector := launch(t, "sluice connect", nil, sluice, "connect", "run", file)
	for i := range batches {
		records := make([]*kgo.Record, size)
		for j := range records {
			records[j] = &kgo.Record{Key: fmt.Appendf(nil, "city/north/count/%d", j%50), Value: strconv.AppendInt(nil, int64(i*size+j), 10)}
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		switch i {
		case 10, 30:
			base.stop()
			base.start()
		case 20, 40:
			connector.cmd.Process.Kill()
			<-connector.done
			connector = launch(t, "sluice connect", nil, sluice, "connect", "run", file)
		}
	}
	wait(t, "all readings in the table, each once", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		conn, err := pgx.Connect(ctx, url)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		var rows, different int
		if err := conn.QueryRow(ctx, "SELECT count(*), count(DISTINCT value) FROM readings").Scan(&rows, &different); err != nil {
			return err
		}
		if rows != batches*size || different != rows {
			return fmt.Errorf("the table has %d rows, %d of them different; %d were sent", rows, different, batches*size)
		}
		return nil
	})
	connector.stop(syscall.SIGTERM)
	node.stop(syscall.SIGTERM)
}

// Rows are inserted while the connector that takes them is killed, twice, and one transaction commits long after its row got its number. Each row is in the topic once.
func TestRowsOfPostgres(t *testing.T) {
	const size = 20000
	sluice, dir := filepath.Join(root(t), "bin", "sluice"), t.TempDir()
	node := launch(t, "sluice core", nil, sluice, "core", "--data", filepath.Join(dir, "core"), "--kafka", port(9092), "--node", port(9093), "--http", port(9644))
	startDatabase(t)
	url := "postgres://city@" + port(5432) + "/postgres"
	file := filepath.Join(dir, "connect.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "core: [%q]\nconnectors:\n- {name: orders, topic: orders, from: {url: %q, table: orders, column: id, key: customer, every: 2s}}\n", port(9092), url), 0o644); err != nil {
		t.Fatal(err)
	}
	orders, late := connectTo(t, url), connectTo(t, url)
	do := func(c *pgx.Conn, statement string, args ...any) {
		t.Helper()
		if _, err := c.Exec(t.Context(), statement, args...); err != nil {
			t.Fatal(err)
		}
	}
	do(orders, `CREATE TABLE orders (id bigserial PRIMARY KEY, customer text, price numeric(12,2), at timestamp, photo bytea, doc json, tags text[], ratio float8)`)
	do(orders, `INSERT INTO orders (customer, price, at, photo, doc, tags, ratio) VALUES ('a "b"', 1234567890.10, '2026-01-02 03:04:05.6', '\x00ff', '{"a": [1.0]}', '{x,y}', 0.1)`)
	insert := func() {
		do(orders, "INSERT INTO orders (customer) SELECT 'c' || n FROM generate_series(1, $1) n", size)
	}
	insert()
	client, err := kgo.NewClient(kgo.SeedBrokers(port(9092)), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	had, first := map[int64]int{}, ""
	until := func(done func() bool) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		for !done() {
			for r := range client.PollFetches(ctx).RecordsAll() {
				var row struct{ ID int64 }
				if err := json.Unmarshal(r.Value, &row); err != nil {
					t.Fatal(err)
				}
				if had[row.ID]++; row.ID == 1 {
					first = string(r.Key) + " " + string(r.Value)
				}
			}
			if ctx.Err() != nil {
				t.Fatalf("the topic has %d rows", len(had))
			}
		}
	}
	connector := launch(t, "sluice connect", nil, sluice, "connect", "run", file)
	again := func() {
		connector.cmd.Process.Kill()
		<-connector.done
		connector = launch(t, "sluice connect", nil, sluice, "connect", "run", file)
	}
	until(func() bool { return len(had) > 0 })
	again() // most rows are not there yet
	until(func() bool { return len(had) > size })
	do(late, "BEGIN")
	do(late, "INSERT INTO orders (customer) VALUES ('late')")
	insert()
	for range 2 { // the second time it has seen the higher numbers before
		wait(t, "the connector asks for open transactions", asksSince(t, orders))
	}
	do(late, "COMMIT")
	until(func() bool { return len(had) > size+1 })
	again()
	var last int64
	if err := orders.QueryRow(t.Context(), "INSERT INTO orders (customer) VALUES ('last') RETURNING id").Scan(&last); err != nil {
		t.Fatal(err)
	}
	until(func() bool { return had[last] > 0 })
	for id := range last {
		if had[id+1] != 1 {
			t.Fatalf("row %d is in the topic %d times", id+1, had[id+1])
		}
	}
	const want = `a "b" {"id":1,"customer":"a \"b\"","price":1234567890.10,"at":"2026-01-02T03:04:05.6+00:00","photo":"AP8=","doc":{"a":[1.0]},"tags":["x","y"],"ratio":0.1}`
	if first != want {
		t.Errorf("the first row is %s\nwant %s", first, want)
	}
	connector.stop(syscall.SIGTERM)
	node.stop(syscall.SIGTERM)
}

// asksSince tells whether the connector has asked for open transactions after this call.
func asksSince(t *testing.T, conn *pgx.Conn) func() error {
	t.Helper()
	var begun time.Time
	if err := conn.QueryRow(t.Context(), "SELECT clock_timestamp()").Scan(&begun); err != nil {
		t.Fatal(err)
	}
	return func() error {
		var asks bool
		err := conn.QueryRow(t.Context(), "SELECT count(*) > 0 FROM pg_stat_activity WHERE application_name = 'sluice-connect' AND query LIKE '%snapshot_xmin%' AND query_start > $1", begun).Scan(&asks)
		if err == nil && !asks {
			err = errors.New("not yet")
		}
		return err
	}
}

func connectTo(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}
