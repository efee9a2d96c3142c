//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/core/systopic"
)

// polledSource counts the polls of a source.
type polledSource struct {
	connect.CheckedSource
	polls atomic.Int64
}

func (s *polledSource) Last(ctx context.Context) (connect.Mark, error) {
	s.polls.Add(1)
	return s.CheckedSource.Last(ctx)
}

// sourceRig runs a connector from the table t of a real database, with a short poll interval. Rows have a column v.
type sourceRig struct {
	*testing.T
	sql       func(statements string) // as the table's owner
	newSource func(connect.Table) (connect.CheckedSource, error)
	table     connect.Table
	name      string

	brokers []string
	client  *kgo.Client
	source  *polledSource
	runner  *connect.Runner
	stop    func()
	copied  []string  // the values of v in the topic
	reader  *pgx.Conn // as the connector's user, for PostgreSQL
}

func newSourceRig(t *testing.T) *sourceRig {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t", systopic.ConnectState))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	r := &sourceRig{T: t, name: "first", brokers: cluster.ListenAddrs(), table: connect.Table{Table: "t"}}
	r.client, err = kgo.NewClient(kgo.SeedBrokers(r.brokers...), kgo.ConsumeTopics("t"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.client.Close)
	return r
}

func (r *sourceRig) start(column string) {
	r.Helper()
	r.table.Column = column
	source, err := r.newSource(r.table)
	if err != nil {
		r.Fatal(err)
	}
	r.source = &polledSource{CheckedSource: source}
	runner := connect.Open(connect.Options{Brokers: r.brokers, Connectors: []connect.Connector{
		{Name: r.name, Topics: []string{"t"}, Source: r.source, Every: 50 * time.Millisecond}}})
	ctx, cancel := context.WithCancel(r.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = runner.Run(ctx) // it returns nil
	}()
	r.runner, r.stop = runner, func() { cancel(); <-done }
	r.Cleanup(r.stop)
}

func (r *sourceRig) status(what string, reached func(connect.Status) bool) {
	r.Helper()
	wait(r.T, what, func() error {
		if s := r.runner.Status().([]connect.Status)[0]; !reached(s) {
			return fmt.Errorf("the status is %+v", s)
		}
		return nil
	})
}

// settle waits until the connector has had the time to mark and copy what is visible now.
func (r *sourceRig) settle() {
	r.Helper()
	until := r.source.polls.Load() + 4
	r.status("the connector polls", func(connect.Status) bool { return r.source.polls.Load() >= until })
}

// expect checks the values that the topic has, up to the last of want.
func (r *sourceRig) expect(want ...string) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	for len(r.copied) < len(want) && !slices.Contains(r.copied, want[len(want)-1]) && ctx.Err() == nil {
		for record := range r.client.PollFetches(ctx).RecordsAll() {
			var row struct{ V string }
			if err := json.Unmarshal(record.Value, &row); err != nil {
				r.Fatal(err)
			}
			r.copied = append(r.copied, row.V)
		}
	}
	if !slices.Equal(r.copied, want) {
		r.Fatalf("the topic has %q, want %q; status %+v", r.copied, want, r.runner.Status())
	}
}

func (r *sourceRig) expectStopped(reason string) {
	r.Helper()
	r.status("the restart is reported", func(s connect.Status) bool {
		return strings.Contains(s.LastError, "t.id have restarted") && strings.Contains(s.LastError, reason)
	})
}

// sourceCases apply to every database. The table is t(id, at, v), where the database assigns id and at. It has the rows
// a, b and c.
var sourceCases = map[string]func(r *sourceRig){
	"future time": func(r *sourceRig) {
		r.sql("INSERT INTO t (v, at) VALUES ('future', '2037-01-01')")
		r.start("at")
		r.expect("a", "b", "c")
		r.sql("INSERT INTO t (v) VALUES ('d')")
		r.expect("a", "b", "c", "d")
		r.status("the row is counted", func(s connect.Status) bool { return s.FutureRows == 1 && s.LastError == "" })
	},
	"position in the future": func(r *sourceRig) {
		r.sql("UPDATE t SET at = '2020-01-01' WHERE v = 'a'")
		stored := &kgo.Record{Topic: systopic.ConnectState, Key: []byte(r.name), Timestamp: time.Now().Add(-time.Hour),
			Value: []byte(`{"topic":"t","column":"t.at","after":"2037-01-01 00:00:00"}`)}
		if err := r.client.ProduceSync(r.Context(), stored).FirstErr(); err != nil {
			r.Fatal(err)
		}
		r.start("at")
		r.expect("b", "c")
		r.status("the rewind is counted", func(s connect.Status) bool { return s.Rewinds == 1 })
	},
	"start after a time": func(r *sourceRig) {
		r.sql("UPDATE t SET at = '2020-01-01 12:00:00' WHERE v = 'a'")
		r.table.After = "2020-01-01T13:00:00+01:00"
		r.start("at")
		r.expect("b", "c")
	},
	"deleted rows are no restart": func(r *sourceRig) {
		r.start("id")
		r.expect("a", "b", "c")
		r.sql("DELETE FROM t WHERE v = 'c'")
		r.settle()
		r.sql("DELETE FROM t")
		r.settle()
		r.sql("INSERT INTO t (v) VALUES ('d')")
		r.expect("a", "b", "c", "d")
	},
	"restarted ids": func(r *sourceRig) {
		r.start("id")
		r.expect("a", "b", "c")
		r.sql("TRUNCATE t /* RESTART IDENTITY */; INSERT INTO t (v) VALUES ('d')")
		r.expectStopped("rows up to 3 were copied")
		r.stop()
		r.sql("INSERT INTO t (v) VALUES ('e'), ('f'), ('g')") // the ids pass the position
		r.start("id")
		r.expectStopped("rows up to 3 were copied")
		r.stop()
		r.name = "second"
		r.start("id")
		r.expect("a", "b", "c", "d", "e", "f", "g")
	},
	"row below the position": func(r *sourceRig) {
		r.start("id")
		r.expect("a", "b", "c")
		r.sql("DELETE FROM t WHERE id > 1")
		r.settle()
		r.sql("INSERT INTO t (id, v) VALUES (2, 'd')")
		r.expectStopped("a new row has the value 2")
		r.stop()
		r.name, r.table.After = "second", "1"
		r.start("id")
		r.expect("a", "b", "c", "d")
	},
}

// Each statement runs on its own, so that the rows get different times.
var sourceRows = []string{"INSERT INTO t (v) VALUES ('a')", "INSERT INTO t (v) VALUES ('b')",
	"INSERT INTO t (v) VALUES ('c')"}
