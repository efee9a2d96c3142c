//go:build e2e

package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/twmb/franz-go/pkg/kgo"
)

// startMySQL starts a server of MySQL or MariaDB, whichever is on PATH, with a certificate for localhost.
func startMySQL(t *testing.T, certs string) *sql.DB {
	t.Helper()
	program, err := exec.LookPath("mysqld")
	if err != nil {
		if program, err = exec.LookPath("mariadbd"); err != nil {
			t.Skip("neither mysqld nor mariadbd is on PATH: apt-get install mariadb-server-core mariadb-client-core")
		}
	}
	version, err := exec.Command(program, "--no-defaults", "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s", version)
	dir := t.TempDir()
	// A server that starts deletes the temporary tables in its tmpdir, including those of other servers.
	common := []string{"--no-defaults", "--user=root", "--datadir=" + filepath.Join(dir, "data"), "--tmpdir=" + dir}
	initialize := exec.Command(program, append(common, "--initialize-insecure")...)
	if strings.Contains(string(version), "MariaDB") {
		initialize = exec.Command("mariadb-install-db", append(common, "--auth-root-authentication-method=normal", "--skip-test-db")...)
	}
	if said, err := initialize.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", initialize, err, said)
	}
	number := portNumber(3306)
	launch(t, "ready for connections", nil, program, append(common, "--port="+number, "--bind-address=127.0.0.1", "--socket="+filepath.Join(dir, "socket"), "--loose-mysqlx=OFF",
		"--ssl-ca="+certs+"/ca.pem", "--ssl-cert="+certs+"/server.pem", "--ssl-key="+certs+"/server.key")...)
	config := mysql.NewConfig()
	config.User, config.Net, config.Addr, config.MultiStatements = "root", "tcp", port(3306), true
	connector, err := mysql.NewConnector(config)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(connector)
	t.Cleanup(func() { db.Close() })
	return db
}

// Values come as they are, and days that no calendar has hold up nothing. Connectors trust the authority that their URL names, and no other server.
func TestRowsOfMySQL(t *testing.T) {
	certs := t.TempDir()
	certify(t, certs)
	db := startMySQL(t, certs)
	do := func(statements string) {
		t.Helper()
		if _, err := db.ExecContext(t.Context(), statements); err != nil {
			t.Fatal(err)
		}
	}
	do(`CREATE DATABASE shop CHARACTER SET utf8mb4;
		CREATE USER city IDENTIFIED BY 'p@ss word'; GRANT SELECT ON shop.* TO city;
		CREATE USER encrypted REQUIRE SSL; GRANT SELECT ON shop.* TO encrypted;
		CREATE USER certified REQUIRE X509; GRANT SELECT ON shop.* TO certified;
		CREATE TABLE shop.orders (id bigint unsigned PRIMARY KEY, price decimal(20,4), at datetime(6), doc json, bits bit(12), kind enum('klein','größe'), big bigint unsigned, name varchar(20), photo blob, never date);
		CREATE TABLE shop.changes (id int, at datetime NOT NULL);
		CREATE TABLE shop.hidden (id int AUTO_INCREMENT INVISIBLE PRIMARY KEY, price decimal(8,2) ZEROFILL);
		INSERT INTO shop.hidden VALUES (12.5);
		SET sql_mode = '';
		INSERT INTO shop.orders VALUES (1, 1234567890123456.78, '2026-01-02 03:04:05.678901', '{"a": [1.0]}', b'101010101010', 'größe', 18446744073709551615, '😀 Zoé', x'00ff', '0000-00-00');
		INSERT INTO shop.changes VALUES (1, '0000-00-00')`)
	number := portNumber(3306)
	var file strings.Builder
	add := func(name, user, host, options, table string) {
		fmt.Fprintf(&file, "- {name: %s, topic: %s, from: {url: \"mysql://%s@%s:%s/shop?%s\", table: %s, every: 2s}}\n", name, name, user, host, number, strings.ReplaceAll(options, "DIR", certs), table)
	}
	add("orders", "city:p%40ss%20word", "127.0.0.1", "", "orders, column: id, key: name")
	add("changes", "city:p%40ss%20word", "127.0.0.1", "", "changes, column: at, key: id")
	add("hidden", "city:p%40ss%20word", "127.0.0.1", "", "hidden, column: id")
	add("right", "encrypted", "localhost", "ssl-ca=DIR/ca.pem", "orders, column: id")
	add("certified", "certified", "127.0.0.1", "ssl-mode=VERIFY_CA&ssl-ca=DIR/ca.pem&ssl-cert=DIR/certified.pem&ssl-key=DIR/certified.key", "orders, column: id")
	add("any", "encrypted", "127.0.0.1", "ssl-mode=REQUIRED", "orders, column: id")
	add("wrong", "encrypted", "localhost", "ssl-mode=VERIFY_CA&ssl-ca=DIR/wrong.pem", "orders, column: id")
	add("none", "encrypted", "localhost", "tls=true", "orders, column: id")
	add("name", "encrypted", "127.0.0.1", "ssl-ca=DIR/ca.pem", "orders, column: id")
	add("plain", "encrypted", "127.0.0.1", "", "orders, column: id")
	runConnectors(t, file.String(), map[string]string{"orders": written, "changes": written, "right": written, "certified": written, "any": written,
		"hidden": written, "wrong": "ssl-ca in the URL", "none": "ssl-ca in the URL",
		"name": "ssl-mode=VERIFY_CA in the URL", "plain": "the URL needs ssl-mode"})
	do("INSERT INTO shop.changes VALUES (2, '2026-01-02')") // its position is after a day that the server takes for no date
	got := records(t, 4, "orders", "changes", "hidden")
	for _, want := range []string{
		`😀 Zoé {"id":1,"price":1234567890123456.7800,"at":"2026-01-02T03:04:05.678901Z","doc":{"a":[1.0]},"bits":2730,"kind":"größe","big":18446744073709551615,"name":"😀 Zoé","photo":"AP8=","never":null}`,
		`1 {"id":1,"at":null}`, `2 {"id":2,"at":"2026-01-02T00:00:00Z"}`, ` {"id":1,"price":12.50}`,
	} {
		if !got[want] {
			t.Errorf("no record is %s\nthere are %v", want, got)
		}
	}
}

// records waits for as many records, and returns them as key and value.
func records(t *testing.T, n int, topics ...string) map[string]bool {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(port(9092)), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	got := map[string]bool{}
	for len(got) < n && ctx.Err() == nil {
		for r := range client.PollFetches(ctx).RecordsAll() {
			got[string(r.Key)+" "+string(r.Value)] = true
		}
	}
	return got
}
