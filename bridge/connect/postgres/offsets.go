package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"sluice/bridge/connect"
	"sluice/bridge/position"
)

// createOffsets creates the table of positions. Its columns never change, because the sink's user may not be allowed
// to alter it. The column topic_id therefore also holds the trail and the destination table; see ../FORMAT.md.
const createOffsets = `CREATE TABLE %s (connector text, topic_id text, partition int, topic text NOT NULL,
	next bigint NOT NULL, PRIMARY KEY (connector, topic_id, partition))`

// offsets returns the name of that table. It is in the schema of the destination.
func (s *Sink) offsets() pgx.Identifier {
	name := slices.Clone(s.table)
	name[len(name)-1] = "sluice_offsets"
	return name
}

// name returns the destination's name without the schema.
func (s *Sink) name() string { return s.table[len(s.table)-1] }

// encode returns the column topic_id of a position.
func (s *Sink) encode(p position.Position) string {
	return p.TopicID + "\t" + p.Trail.String() + "\t" + s.name()
}

// Describe implements connect.PositionSink.
func (s *Sink) Describe(ctx context.Context) (connect.Destination, error) {
	d := connect.Destination{ID: s.name()}
	if s.o.Rows == fieldRows { // the table may have been created since Open, or not yet
		if err := s.inspect(ctx); err != nil || len(s.shape.notNull) == 0 {
			return connect.Destination{ID: d.ID, Empty: true}, markDenied(err)
		}
	}
	if !s.shape.readable || s.shape.rowSecurity { // the rows may be hidden
		return d, nil
	}
	if err := s.conn.QueryRow(ctx, "SELECT NOT EXISTS (SELECT FROM "+s.table.Sanitize()+")").Scan(&d.Empty); err != nil {
		return d, markDenied(fmt.Errorf("check whether table %s is empty: %w", s.o.Table, err))
	}
	return d, nil
}

// Positions implements connect.PositionSink.
func (s *Sink) Positions(ctx context.Context, topic, topicID string) (map[int32]connect.Stored, error) {
	stored := map[int32]connect.Stored{}
	var partition int32
	var id string
	var next int64
	rows, _ := s.conn.Query(ctx, "SELECT partition, topic_id, next FROM "+s.offsets().Sanitize()+ // ForEachRow fails
		" WHERE connector = $1 AND topic = $2 ORDER BY topic_id", s.o.Name, topic)
	_, err := pgx.ForEachRow(rows, []any{&partition, &id, &next}, func() (err error) {
		fields := strings.SplitN(id, "\t", 3)
		row := connect.Stored{Position: position.Position{TopicID: fields[0], Next: next}, Found: true}
		switch have := stored[partition]; {
		case len(fields) < 3: // an earlier release has a row for each topic id, which names no table
			if row.Legacy = true; !have.Found || have.Legacy && row.TopicID == topicID {
				stored[partition] = row
			}
		case fields[2] == s.name():
			row.Trail, err = position.ParseTrail(fields[1])
			stored[partition] = row
		}
		return err
	})
	if err != nil {
		return nil, markDenied(fmt.Errorf("read the table sluice_offsets: %w", err))
	}
	return stored, nil
}

// move changes the positions if they are what the connector expects. A process that has lost a partition without
// noticing waits here for the lock of the new owner, and then finds another position.
func (s *Sink) move(ctx context.Context, tx pgx.Tx, moves []connect.Move) error {
	table := s.offsets().Sanitize()
	var batch pgx.Batch
	if slices.ContainsFunc(moves, func(m connect.Move) bool { return !m.From.Found }) { // there is no row to lock
		batch.Queue("SELECT pg_advisory_xact_lock(hashtext('sluice_offsets'), hashtext($1))", s.o.Name)
	}
	for _, m := range moves {
		statement := "UPDATE " + table + ` SET topic_id = $4, next = $5
			WHERE connector = $1 AND topic = $2 AND partition = $3 AND topic_id = $6 AND next = $7`
		args := []any{s.o.Name, m.Topic, m.ID, s.encode(m.To), m.To.Next, s.encode(m.From.Position), m.From.Next}
		if m.From.Legacy {
			args[5] = m.From.TopicID
		} else if !m.From.Found {
			statement = "INSERT INTO " + table + ` (connector, topic, partition, topic_id, next)
				SELECT $1::text, $2::text, $3::int, $4::text, $5::bigint WHERE NOT EXISTS (SELECT FROM ` + table + `
				WHERE connector = $1 AND topic = $2 AND partition = $3 AND split_part(topic_id, chr(9), 3) = $6)`
			args = append(args[:5], s.name())
		}
		batch.Queue(statement, args...).Exec(requireOneRow)
	}
	if err := tx.SendBatch(ctx, &batch).Close(); err != nil {
		return fmt.Errorf("update the table sluice_offsets: %w", err)
	}
	return nil
}

func requireOneRow(tag pgconn.CommandTag) error {
	if tag.RowsAffected() != 1 {
		return connect.ErrPositionChanged
	}
	return nil
}
