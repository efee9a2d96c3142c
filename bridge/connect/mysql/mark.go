package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"sluice/bridge/connect"
)

// Last marks the highest value that is not in the future.
func (s *Source) Last(ctx context.Context) (m connect.Mark, err error) {
	if _, err := s.columns(ctx); err != nil {
		return m, err
	}
	upTo := ""
	if m.Counter = s.counter; s.growing.dated() {
		if m.Clock, m.Warning, err = s.clock(ctx); err != nil {
			return m, fmt.Errorf("query the database's clock: %w", err)
		}
		upTo = m.Clock.Add(-connect.ClockMargin).Format(connect.TimeLayout)
		query := "SELECT COUNT(*) FROM (SELECT 1 FROM " + s.table + " WHERE " + s.column + " > " + s.growing.bound() +
			" LIMIT " + strconv.Itoa(connect.FutureRowsMax) + ") future"
		future := m.Clock.Add(connect.ClockMargin).Format(connect.TimeLayout)
		if err := s.db.QueryRowContext(ctx, query, future).Scan(&m.Future); err != nil {
			return m, fmt.Errorf("count the rows of table %s that have a timestamp in the future: %w", s.o.Table, err)
		}
	}
	m.Value, err = s.Highest(ctx, upTo)
	return m, err
}

// clock returns the database's clock as the column would store it. The session, and thus a TIMESTAMP, is in UTC.
func (s *Source) clock(ctx context.Context) (clock time.Time, warning string, err error) {
	var text string
	var offset int64
	if err := s.db.QueryRowContext(ctx, "SELECT UTC_TIMESTAMP(6), COALESCE(TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), "+
		"CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', @@global.time_zone)), 0)").Scan(&text, &offset); err != nil {
		return clock, "", err
	}
	utc, err := time.Parse(connect.TimeLayout, text)
	if err != nil || s.growing.kind == "TIMESTAMP" {
		return utc, "", err
	}
	return s.o.ZonelessClock(utc, utc.Add(time.Duration(offset)*time.Second))
}

// Highest returns the highest value of the column that is at most upTo. An empty upTo is above all values.
func (s *Source) Highest(ctx context.Context, upTo string) (value string, err error) {
	condition, args := " IS NOT NULL", []any(nil)
	if upTo != "" {
		condition, args = " <= "+s.growing.bound(), []any{argument(upTo)}
	}
	err = s.db.QueryRowContext(ctx, "SELECT "+s.column+" FROM "+s.table+" WHERE "+s.column+condition+
		" ORDER BY "+s.column+" DESC LIMIT 1", args...).Scan(&value)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return "", fmt.Errorf("query the highest value of the incrementing column in table %s: %w", s.o.Table, err)
	}
	return value, nil
}

var nextID = regexp.MustCompile(`(?m)^\) ENGINE=\w+ AUTO_INCREMENT=(\d+)`)

// lastAssigned returns the last AUTO_INCREMENT value of a quoted column, or the empty string. It reads the table's
// definition, because MySQL 8 caches the value in information_schema for a day.
func lastAssigned(definition, column string) string {
	_, rest, _ := strings.Cut(definition, "\n  "+column+" ")
	attributes, _, _ := strings.Cut(rest, "\n")
	attributes, _, _ = strings.Cut(attributes, " COMMENT '")
	found := nextID.FindStringSubmatch(definition)
	if found == nil || !strings.Contains(attributes, " AUTO_INCREMENT") {
		return ""
	}
	next, err := strconv.ParseUint(found[1], 10, 64)
	if err != nil || next == 0 {
		return ""
	}
	return strconv.FormatUint(next-1, 10)
}
