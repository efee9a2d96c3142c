package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"sluice/bridge/connect"
)

// applicationName identifies the connections of sources, which never write.
const applicationName = "sluice-connect"

// columnQuery describes the column $2 of the table $1: its type, whether it gets the time by default, and its sequence.
// Only the sequence's last value needs a privilege. The file of a sequence changes when it is restarted.
const columnQuery = `
SELECT coalesce(nullif(t.typbasetype, 0), t.oid),
	coalesce(pg_get_expr(d.adbin, d.adrelid) ~* 'now\(|timestamp', false),
	coalesce(CASE WHEN has_sequence_privilege(s.seqrelid, 'SELECT, USAGE')
		THEN pg_sequence_last_value(s.seqrelid)::text END, ''),
	coalesce(pg_relation_filenode(s.seqrelid)::text, ''), coalesce(s.seqcache, 1),
	statement_timestamp() AT TIME ZONE 'UTC', statement_timestamp() AT TIME ZONE $3::text
FROM pg_attribute a
JOIN pg_type t ON t.oid = a.atttypid
LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
LEFT JOIN pg_sequence s ON s.seqrelid = (
	SELECT objid FROM pg_depend
	WHERE a.attidentity <> '' AND deptype = 'i' AND classid = 'pg_class'::regclass AND refclassid = classid
		AND refobjid = a.attrelid AND refobjsubid = a.attnum
	UNION ALL
	SELECT refobjid FROM pg_depend
	WHERE pg_get_expr(d.adbin, d.adrelid) ~ '^nextval\([^()]*\)$' AND classid = 'pg_attrdef'::regclass AND objid = d.oid
		AND refclassid = 'pg_class'::regclass AND refobjid <> a.attrelid
	LIMIT 1)
WHERE a.attrelid = $1::text::regclass AND a.attname = $2::text`

// openQuery lists the transactions of this database that can still commit a row with a value that is visible now.
//
// Transaction ids cannot identify them, because a transaction gets one only when it first writes. pg_locks can, and
// needs no privilege:
//   - nextval and every write take a RowExclusiveLock until the transaction ends, also if it is prepared. Indexes are
//     omitted because VACUUM locks them in that mode.
//   - now() is the start of the transaction, which may write much later. So for times ($1) every transaction counts. It
//     holds a lock on its own virtual id. Autovacuum, which has no user, and other sources do not count.
//
// A standby does not see the primary's locks. There the second column is the next transaction id, which age() exposes.
// The snapshot's xmax would not do: it follows the highest id that has ended, and open transactions can be above it.
const openQuery = `
SELECT coalesce(string_agg(DISTINCT l.virtualtransaction, ','), ''),
	(SELECT CASE WHEN pg_is_in_recovery() THEN x + age((x % 4294967296)::text::xid) ELSE 0 END
		FROM txid_snapshot_xmax(txid_current_snapshot()) x)
FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid
WHERE NOT pg_is_in_recovery() AND l.pid IS DISTINCT FROM pg_backend_pid() AND (a.pid IS NULL OR a.usesysid IS NOT NULL)
	AND (l.mode = 'RowExclusiveLock' AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
			AND NOT EXISTS (SELECT FROM pg_class c WHERE c.oid = l.relation AND c.relkind IN ('i', 't'))
		OR $1 AND l.locktype = 'virtualxid' AND a.datname = current_database()
			AND a.application_name <> '` + applicationName + `')`

const endedQuery = `
SELECT txid_snapshot_xmin(txid_current_snapshot()) >= $1
	AND NOT EXISTS (SELECT FROM pg_locks WHERE virtualtransaction = ANY (string_to_array($2, ',')))`

// Last marks the highest value that is not in the future, and then the transactions that are open. In this order, a
// transaction with a lower value has either ended or is in the mark.
func (s *Source) Last(ctx context.Context) (connect.Mark, error) {
	m, byTime, err := s.describe(ctx)
	if err != nil {
		return m, fmt.Errorf("describe column %s: %w", s.Column(), err)
	}
	upTo := ""
	if !m.Clock.IsZero() {
		upTo = m.Clock.Add(-connect.ClockMargin).Format(connect.TimeLayout)
		query := "SELECT count(*) FROM (SELECT FROM " + s.table + " WHERE " + s.column + " > $1 LIMIT " +
			strconv.Itoa(connect.FutureRowsMax) + ") future"
		future := m.Clock.Add(connect.ClockMargin).Format(connect.TimeLayout)
		if err := s.conn.QueryRow(ctx, query, future).Scan(&m.Future); err != nil {
			return m, fmt.Errorf("count the rows of table %s that have a timestamp in the future: %w", s.o.Table, err)
		}
	}
	if m.Value, err = s.Highest(ctx, upTo); err != nil {
		return m, err
	}
	if err := s.conn.QueryRow(ctx, openQuery, byTime).Scan(&m.Transactions, &m.Writers); err != nil {
		return m, fmt.Errorf("query open transactions: %w", err)
	}
	return m, nil
}

// describe returns a mark with the clock or the sequence of the column, and whether its values come from the clock.
func (s *Source) describe(ctx context.Context) (m connect.Mark, byTime bool, err error) {
	var (
		kind        uint32
		cache       int64
		utc, server time.Time
	)
	if err := s.conn.QueryRow(ctx, columnQuery, s.relation, s.o.Column, s.zone).
		Scan(&kind, &byTime, &m.Counter, &m.Generation, &cache, &utc, &server); err != nil {
		return m, false, err
	}
	switch {
	case kind == pgtype.TimestamptzOID:
		m.Clock = utc
	case kind == pgtype.TimestampOID:
		m.Clock, m.Warning, err = s.o.ZonelessClock(utc, server)
	case cache > 1:
		m.Warning = fmt.Sprintf("the sequence of %s has CACHE %d, so sessions use its ids out of order: "+
			"alter it to CACHE 1", s.Column(), cache)
	}
	return m, byTime || !m.Clock.IsZero(), err
}

// Highest returns the highest value of the column that is at most upTo. An empty upTo is above all values.
func (s *Source) Highest(ctx context.Context, upTo string) (value string, err error) {
	condition, args := " IS NOT NULL", []any(nil)
	if upTo != "" {
		condition, args = " <= $1", []any{upTo}
	}
	err = s.conn.QueryRow(ctx, "SELECT "+s.column+"::text FROM "+s.table+" WHERE "+s.column+condition+
		" ORDER BY "+s.column+" DESC LIMIT 1", args...).Scan(&value)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return "", fmt.Errorf("query the highest value of the incrementing column in table %s: %w", s.o.Table, err)
	}
	return value, nil
}

// HaveEnded reports whether the transactions of the mark have ended.
func (s *Source) HaveEnded(ctx context.Context, m connect.Mark) (ended bool, err error) {
	if err := s.conn.QueryRow(ctx, endedQuery, m.Writers, m.Transactions).Scan(&ended); err != nil {
		return false, fmt.Errorf("query open transactions: %w", err)
	}
	return ended, nil
}
