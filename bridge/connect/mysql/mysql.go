// Package mysql reads the new rows of a table of MySQL or MariaDB.
package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"sluice/bridge/connect"
	"sluice/core/serde"
)

// Source is a table whose rows are told apart by a column that grows.
type Source struct {
	o             connect.Table
	config        *mysql.Config
	security      security
	table, column string // quoted
	db            *sql.DB

	// These are from the latest call of columns.
	growing column // the column that identifies new rows
	counter string // its last AUTO_INCREMENT value, if it has one
	record  *serde.Type
}

// errURL says nothing of what is there: a password with a sign that ends it could be anywhere in it.
var errURL = errors.New("url: must be mysql://user@host/database; percent-encode special characters in the password")

// New connects nowhere yet.
func New(o connect.Table) (*Source, error) {
	config, security, err := parse(o.URL)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(o.Validate(), security.apply(config.Clone())); err != nil {
		return nil, err
	}
	return &Source{o: o, config: config, security: security, table: quote(strings.Split(o.Table, ".")...), column: quote(o.Column)}, nil
}

// parse takes the options of TLS and those of the driver after the question mark.
func parse(text string) (c *mysql.Config, s security, err error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || len(u.Path) < 2 || strings.Contains(u.Path[1:], "/") {
		return nil, s, errURL
	}
	options, err := s.cut(u.RawQuery)
	if err != nil {
		return nil, s, err
	}
	c, err = mysql.ParseDSN("tcp(" + net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "3306")) + ")/?" + options)
	if err != nil {
		return nil, s, fmt.Errorf("url: %w", err)
	}
	c.User, c.DBName, c.Logger = u.User.Username(), u.Path[1:], &mysql.NopLogger{}
	c.Passwd, _ = u.User.Password()
	c.ParseTime, c.InterpolateParams, c.AllowAllFiles = false, false, false // values come in the form that convert knows; the server gets no files
	if c.Params == nil {
		c.Params = map[string]string{}
	}
	c.Params["time_zone"] = "'+00:00'"
	c.Params["sql_mode"] = "'ALLOW_INVALID_DATES'" // else a position such as 0000-00-00 is NULL, and no row is above it
	return c, s, nil
}

// quote writes an identifier with its schema.
func quote(names ...string) string {
	for i, name := range names {
		names[i] = "`" + strings.ReplaceAll(name, "`", "``") + "`"
	}
	return strings.Join(names, ".")
}

// Column names the table and the column that grows.
func (s *Source) Column() string { return s.o.Table + "." + s.o.Column }

// Settings returns the source's configuration.
func (s *Source) Settings() connect.Table { return s.o }

// Open connects, and sees whether the table has the columns.
func (s *Source) Open(ctx context.Context) error {
	config := s.config.Clone()
	if s.o.PasswordFile != "" {
		password, err := s.o.Password()
		if err != nil {
			return err
		}
		config.Passwd = password
	}
	if err := s.security.apply(config); err != nil {
		return err
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return fmt.Errorf("connect to MySQL: %w", err)
	}
	s.db = sql.OpenDB(connector)
	s.db.SetMaxOpenConns(1)
	if err = s.db.PingContext(ctx); err != nil {
		err = fmt.Errorf("connect to MySQL: %w", s.advise(err))
	} else {
		_, err = s.columns(ctx)
	}
	if err != nil {
		s.Close()
	}
	return err
}

var trust = connect.Trust{Authority: "ssl-ca", AnyName: "ssl-mode=VERIFY_CA"}

// accessDenied is also what a server says to an account that requires TLS.
const accessDenied = 1045

func (s *Source) advise(err error) error {
	refused, ok := errors.AsType[*mysql.MySQLError](err)
	if ok && refused.Number == accessDenied && s.security.mode == "" && s.config.TLSConfig == "" {
		return fmt.Errorf("%w; if the account requires TLS, the URL needs ssl-mode or ssl-ca", err)
	}
	return trust.Advise(err)
}

// Close ends the connection.
func (s *Source) Close() {
	if s.db != nil {
		_ = s.db.Close() // it ends one way or the other
		s.db = nil
	}
}

// columns are those of the table, in its order.
func (s *Source) columns(ctx context.Context) ([]column, error) {
	definition, err := s.definition(ctx)
	if err != nil {
		return nil, err
	}
	names, declared, err := s.declarations(ctx)
	if err != nil {
		return nil, fmt.Errorf("describe table %s: %w", s.o.Table, err)
	}
	rows, err := s.db.QueryContext(ctx, "SELECT "+strings.Join(names, ", ")+" FROM "+s.table+" LIMIT 0")
	if err != nil {
		return nil, fmt.Errorf("describe table %s: %w", s.o.Table, err)
	}
	defer rows.Close()
	types, err := rows.ColumnTypes()
	if err != nil {
		return nil, fmt.Errorf("describe table %s: %w", s.o.Table, err)
	}
	var out []column
	s.record = &serde.Type{Kind: serde.Record}
	for i, t := range types {
		c := column{t.Name(), t.DatabaseTypeName()}
		if strings.Contains(strings.ToLower(definition), "json_valid("+strings.ToLower(quote(c.name))+")") {
			c.kind = "JSON" // MariaDB has it as a text with this condition
		}
		if c.name == s.o.Column {
			s.growing, s.counter = c, lastAssigned(definition, s.column)
		}
		out = append(out, c)
		s.record.Fields = append(s.record.Fields, serde.Field{Name: c.name, Type: c.typeOf(declared[i])})
	}
	return out, s.check(out)
}

// declarations returns the quoted names of the columns and their types, such as "decimal(9,2) unsigned". Unlike
// SELECT *, it includes INVISIBLE columns.
func (s *Source) declarations(ctx context.Context) (names, types []string, err error) {
	rows, err := s.db.QueryContext(ctx, "SHOW COLUMNS FROM "+s.table)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = rows.Close() }() // Err has its error
	header, err := rows.Columns()
	if err != nil {
		return nil, nil, err
	}
	texts, into := scanned(max(2, len(header)))
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return nil, nil, err
		}
		names, types = append(names, quote(string(texts[0]))), append(types, string(texts[1]))
	}
	return names, types, rows.Err()
}

// definition is the statement that would make the table. Who may read a view does not always see it, and there it says nothing of JSON.
func (s *Source) definition(ctx context.Context) (string, error) {
	rows, err := s.db.QueryContext(ctx, "SHOW CREATE TABLE "+s.table)
	if _, refused := errors.AsType[*mysql.MySQLError](err); refused {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("describe table %s: %w", s.o.Table, err)
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil || len(names) < 2 || !rows.Next() {
		return "", fmt.Errorf("describe table %s: %w", s.o.Table, errors.Join(err, rows.Err()))
	}
	texts, into := scanned(len(names))
	if err := rows.Scan(into...); err != nil {
		return "", fmt.Errorf("describe table %s: %w", s.o.Table, err)
	}
	return string(texts[1]), nil
}

// check finds the columns that the configuration names.
func (s *Source) check(all []column) error {
	var names []string
	for _, c := range all {
		names = append(names, c.name)
		if c.name == s.o.Column && c.bound() == "" {
			return fmt.Errorf("column %s of table %s has an unsupported type: "+
				"use an integer, decimal or timestamp column", c.name, s.o.Table)
		}
	}
	for _, wanted := range []string{s.o.Column, s.o.Key} {
		if wanted != "" && !slices.Contains(names, wanted) {
			return fmt.Errorf("table %s has no column %s; its columns are %s", s.o.Table, wanted, strings.Join(names, ", "))
		}
	}
	return nil
}

// HaveEnded says yes: only an administrator sees the transactions of others.
func (s *Source) HaveEnded(context.Context, connect.Mark) (bool, error) { return true, nil }

// Rows streams the rows: however many there are, one is in memory.
func (s *Source) Rows(ctx context.Context, after, upTo string) iter.Seq2[connect.SourceRow, error] {
	return func(yield func(connect.SourceRow, error) bool) {
		columns, err := s.columns(ctx)
		if err != nil {
			yield(connect.SourceRow{}, err)
			return
		}
		at := slices.IndexFunc(columns, func(c column) bool { return c.name == s.o.Column })
		key := slices.IndexFunc(columns, func(c column) bool { return c.name == s.o.Key })
		names := make([]string, len(columns))
		for i, c := range columns {
			names[i] = quote(c.name)
		}
		bound := columns[at].bound()
		query, args := "SELECT "+strings.Join(names, ", ")+" FROM "+s.table+" WHERE "+s.column+" <= "+bound, []any{argument(upTo)}
		if after != "" {
			query, args = query+" AND "+s.column+" > "+bound, append(args, argument(after))
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // an early end does not read the rest
		rows, err := s.db.QueryContext(ctx, query+" ORDER BY "+s.column, args...)
		if err == nil {
			defer rows.Close()
			texts, into := scanned(len(columns))
			for rows.Next() {
				if err := rows.Scan(into...); err != nil {
					yield(connect.SourceRow{}, fmt.Errorf("read table %s: %w", s.o.Table, err))
					return
				}
				next := row(columns, texts, at, key)
				if next.Type = s.record; !yield(next, nil) {
					cancel()
					return
				}
			}
			err = rows.Err()
		}
		if err != nil {
			yield(connect.SourceRow{}, fmt.Errorf("read table %s: %w", s.o.Table, err))
		}
	}
}

// scanned is room for a row's values as text, nil where they are NULL, and what Scan wants for it.
func scanned(n int) ([]sql.RawBytes, []any) {
	texts, into := make([]sql.RawBytes, n), make([]any, n)
	for i := range texts {
		into[i] = &texts[i]
	}
	return texts, into
}

// row makes a record's content. The texts are valid until the next row is read.
func row(columns []column, texts []sql.RawBytes, at, key int) connect.SourceRow {
	var o connect.Object
	for i, c := range columns {
		o.Add(c.name, c.json(texts[i]))
	}
	out := connect.SourceRow{At: string(texts[at]), Value: o.Bytes()}
	if key >= 0 {
		out.Key = slices.Clone([]byte(texts[key]))
	}
	return out
}

// argument is a position as the server compares it without loss: whole numbers as such.
func argument(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return n
	}
	return text
}
