//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Connectors trust the authority that their URL names, and no other server; a certificate is as good as a password.
func TestPostgresOverTLS(t *testing.T) {
	base, certs := startDatabase(t), t.TempDir()
	certify(t, certs)
	url := "postgres://city@" + port(5432) + "/postgres"
	conn := connectTo(t, url)
	for _, name := range []string{"server.pem", "server.key", "ca.pem"} {
		text, err := os.ReadFile(filepath.Join(certs, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(base.dir, name), text, 0o600)
		}
		if err == nil && base.user != nil {
			err = os.Chown(filepath.Join(base.dir, name), int(base.user.Uid), int(base.user.Gid))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(base.dir, "data", "pg_hba.conf"), []byte("hostssl all certified 127.0.0.1/32 cert\nhostssl all all 127.0.0.1/32 trust\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, statement := range []string{"CREATE TABLE orders (id bigserial)", "INSERT INTO orders DEFAULT VALUES", "CREATE ROLE certified LOGIN", "GRANT SELECT ON orders TO certified",
		"ALTER SYSTEM SET ssl_cert_file = '" + base.dir + "/server.pem'", "ALTER SYSTEM SET ssl_key_file = '" + base.dir + "/server.key'",
		"ALTER SYSTEM SET ssl_ca_file = '" + base.dir + "/ca.pem'", "ALTER SYSTEM SET ssl = on", "SELECT pg_reload_conf()"} {
		if _, err := conn.Exec(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	number := portNumber(5432)
	var file strings.Builder
	add := func(name, user, host, options string) {
		fmt.Fprintf(&file, "- {name: %s, topic: %s, from: {url: \"postgres://%s@%s:%s/postgres?%s\", table: orders, column: id, every: 2s}}\n",
			name, name, user, host, number, strings.ReplaceAll(options, "DIR", certs))
	}
	add("right", "city", "localhost", "sslmode=verify-full&sslrootcert=DIR/ca.pem")
	add("certified", "certified", "127.0.0.1", "sslmode=verify-ca&sslrootcert=DIR/ca.pem&sslcert=DIR/certified.pem&sslkey=DIR/certified.key")
	add("wrong", "city", "localhost", "sslmode=verify-full&sslrootcert=DIR/wrong.pem")
	add("none", "city", "localhost", "sslmode=verify-full")
	add("name", "city", "127.0.0.1", "sslmode=verify-full&sslrootcert=DIR/ca.pem")
	runConnectors(t, file.String(), map[string]string{"right": written, "certified": written, "wrong": "sslrootcert in the URL", "none": "sslrootcert in the URL", "name": "sslmode=verify-ca in the URL"})
}

// PgBouncer gives each transaction another connection to the server, so that nothing may be kept there.
func TestPostgresBehindPgBouncer(t *testing.T) {
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		t.Skip("pgbouncer is not on PATH: apt-get install pgbouncer")
	}
	startDatabase(t)
	host, number, _ := net.SplitHostPort(port(5432))
	listen := portNumber(6432)
	file := filepath.Join(t.TempDir(), "pgbouncer.ini")
	settings := fmt.Sprintf("[databases]\npostgres = host=%s port=%s user=city pool_size=2\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\nunix_socket_dir =\nauth_type = any\npool_mode = transaction\n", host, number, listen)
	if err := os.WriteFile(file, []byte(settings), 0o644); err != nil {
		t.Fatal(err)
	}
	args := []string{file}
	if os.Geteuid() == 0 {
		args = []string{"-u", "postgres", file}
	}
	launch(t, "process up", nil, program, args...)
	url := "postgres://city@" + port(6432) + "/postgres"
	conn := connectTo(t, "postgres://city@"+port(5432)+"/postgres")
	for _, statement := range []string{"CREATE TABLE orders (id bigserial)", "INSERT INTO orders DEFAULT VALUES"} {
		if _, err := conn.Exec(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	var connectors strings.Builder
	wanted := map[string]string{}
	for i := range 3 { // they take each other's connections
		fmt.Fprintf(&connectors, "- {name: from-%d, topic: orders, from: {url: %q, table: orders, column: id, every: 2s}}\n- {name: to-%d, topics: [orders], postgres: {url: %q, table: copy%d, rows: records}}\n", i, url, i, url, i)
		wanted[fmt.Sprint("from-", i)], wanted[fmt.Sprint("to-", i)] = written, written
	}
	runConnectors(t, connectors.String(), wanted)
	wait(t, "each table has the rows of all", func() error {
		var a, b, c int
		if err := conn.QueryRow(t.Context(), "SELECT (SELECT count(*) FROM copy0), (SELECT count(*) FROM copy1), (SELECT count(*) FROM copy2)").Scan(&a, &b, &c); err != nil {
			return err
		}
		if a != 3 || b != 3 || c != 3 {
			return fmt.Errorf("the tables have %d, %d and %d rows", a, b, c)
		}
		return nil
	})
}
