package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/parquet-go/parquet-go"

	"sluice/bridge/internal/correction"
	"sluice/bridge/internal/iceberg"
	"sluice/core/objstore"
)

// Corrections is the table of the corrections and erasures. It is their second copy, and the one for SQL.
const Corrections Table = "corrections"

// RestoredDir is where the restore of an earlier backup puts the newest backup's file of corrections.
const RestoredDir = "restored"

// correctionRow is a row of that table: one correction of one device id.
type correctionRow struct {
	ID              string   `parquet:"id,id(1)"`
	DeviceID        string   `parquet:"device_id,id(2)"`
	Measure         string   `parquet:"measure,optional,id(3)"`
	Action          string   `parquet:"action,id(4)"`
	From            int64    `parquet:"start_time,timestamp(microsecond),id(5)"`
	To              int64    `parquet:"end_time,timestamp(microsecond),id(6)"`
	Value           *float64 `parquet:"value,optional,id(7)"`
	Unit            string   `parquet:"unit,optional,id(8)"`
	Expired         int64    `parquet:"expired_before,optional,timestamp(microsecond),id(9)"`
	Created         int64    `parquet:"created,timestamp(microsecond),id(10)"`
	Author          string   `parquet:"author,optional,id(11)"`
	Reason          string   `parquet:"reason,optional,id(12)"`
	Withdrawn       int64    `parquet:"withdrawn,optional,timestamp(microsecond),id(13)"`
	WithdrawnBy     string   `parquet:"withdrawn_by,optional,id(14)"`
	WithdrawnReason string   `parquet:"withdrawn_reason,optional,id(15)"`
	Rewritten       int64    `parquet:"rewritten,optional,timestamp(microsecond),id(16)"`
	Completed       int64    `parquet:"completed,optional,timestamp(microsecond),id(17)"`
}

var correctionFields = []iceberg.Field{
	{ID: 1, Name: "id", Type: iceberg.String, Required: true, Doc: "The same in the rows of all its devices"},
	{ID: 2, Name: "device_id", Type: iceberg.String, Required: true},
	{ID: 3, Name: "measure", Type: iceberg.String, Doc: "Null for an erasure"},
	{ID: 4, Name: "action", Type: iceberg.String, Required: true, Doc: "Such as exclude, set or erase"},
	{ID: 5, Name: "start_time", Type: iceberg.Timestamptz, Required: true},
	{ID: 6, Name: "end_time", Type: iceberg.Timestamptz, Required: true, Doc: "Not included"},
	{ID: 7, Name: "value", Type: iceberg.Double, Doc: "Of set and total"},
	{ID: 8, Name: "unit", Type: iceberg.String},
	{ID: 9, Name: "expired_before", Type: iceberg.Timestamptz, Doc: "Earlier readings had expired when it was created"},
	{ID: 10, Name: "created", Type: iceberg.Timestamptz, Required: true},
	{ID: 11, Name: "author", Type: iceberg.String},
	{ID: 12, Name: "reason", Type: iceberg.String},
	{ID: 13, Name: "withdrawn", Type: iceberg.Timestamptz, Doc: "Null while it applies"},
	{ID: 14, Name: "withdrawn_by", Type: iceberg.String},
	{ID: 15, Name: "withdrawn_reason", Type: iceberg.String},
	{ID: 16, Name: "rewritten", Type: iceberg.Timestamptz, Doc: "When the erased rows had left the tables"},
	{ID: 17, Name: "completed", Type: iceberg.Timestamptz, Doc: "When the files that had them were deleted"},
}

// Progress has the times, in milliseconds, at which an erasure finished its stages. They are 0 until then.
type Progress struct{ Rewritten, Completed int64 }

// record is the contents of the table. It is immutable.
type record struct {
	file     iceberg.File // zero if the table is empty
	set      *correction.Set
	progress map[string]Progress // by the id of an erasure
}

func (r record) encode() (data []byte, count int64, err error) {
	var rows []correctionRow
	for _, c := range r.set.All() {
		p := r.progress[c.ID]
		row := correctionRow{
			ID: c.ID, Measure: c.Measure, Action: string(c.Action), From: c.From * 1000, To: c.To * 1000, Unit: c.Unit,
			Expired: c.Expired * 1000, Created: c.Created.Time * 1000, Withdrawn: c.Withdrawn.Time * 1000,
			WithdrawnBy: c.Withdrawn.Author, WithdrawnReason: c.Withdrawn.Reason,
			Rewritten: p.Rewritten * 1000, Completed: p.Completed * 1000,
		}
		if !c.IsErasure() { // its reason may name the household
			row.Author, row.Reason = c.Created.Author, c.Created.Reason
		}
		if c.Action == correction.SetValue || c.Action == correction.Total {
			row.Value = &c.Value
		}
		for _, row.DeviceID = range c.Devices {
			rows = append(rows, row)
		}
	}
	encoder, err := newCompressor(nil)
	if err != nil {
		return nil, 0, err
	}
	var out bytes.Buffer
	err = parquet.Write(&out, rows, parquet.Compression(smallZstd{&parquet.Zstd, encoder}),
		parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain))
	return out.Bytes(), int64(len(rows)), err
}

func decodeRecord(data []byte) (r record, err error) {
	rows, err := parquet.Read[correctionRow](bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return r, fmt.Errorf("read the table of corrections: %w", err)
	}
	var all []*correction.Correction
	r.progress = map[string]Progress{}
	for i, row := range rows {
		if i > 0 && row.ID == rows[i-1].ID {
			last := all[len(all)-1]
			last.Devices = append(last.Devices, row.DeviceID)
			continue
		}
		c := &correction.Correction{
			ID: row.ID, Action: correction.Action(row.Action), Devices: []string{row.DeviceID}, Measure: row.Measure,
			From: row.From / 1000, To: row.To / 1000, Unit: row.Unit, Expired: row.Expired / 1000,
		}
		c.Created = correction.Note{Time: row.Created / 1000, Author: row.Author, Reason: row.Reason}
		c.Withdrawn = correction.Note{Time: row.Withdrawn / 1000, Author: row.WithdrawnBy, Reason: row.WithdrawnReason}
		if row.Value != nil {
			c.Value = *row.Value
		}
		if c.IsErasure() {
			r.progress[c.ID] = Progress{row.Rewritten / 1000, row.Completed / 1000}
		}
		all = append(all, c)
	}
	r.set = r.set.With(all...)
	return r, nil
}

// correctionsFile returns the only file of the table, or the zero file.
func correctionsFile(ctx context.Context, s *iceberg.Snapshot) (iceberg.File, error) {
	files, err := s.Files(ctx, string(Corrections), 0)
	if len(files) > 0 {
		return files[0], nil
	}
	if errors.Is(err, iceberg.ErrDamaged) { // the repair empties the table, and the documents fill it again
		err = nil
	}
	return iceberg.File{}, err
}

// loadRecord returns the table of a snapshot, and adds it to what the archive applies. A damaged one counts as empty.
func (a *Archive) loadRecord(ctx context.Context, s *iceberg.Snapshot) (record, error) {
	f, err := correctionsFile(ctx, s)
	a.mu.Lock()
	r := a.mu.record
	a.mu.Unlock()
	if err != nil || f.Name == r.file.Name {
		return r, err
	}
	r = record{}
	if f.Name != "" {
		var data bytes.Buffer
		err = a.tables.Load().Copy(ctx, &data, f)
		if errors.Is(err, iceberg.ErrDamaged) {
			a.suspect(Corrections, 0, f.Name, err)
			return record{file: f}, nil
		}
		if err == nil {
			r, err = decodeRecord(data.Bytes())
		}
		if err != nil {
			return r, err
		}
	}
	r.file = f
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.record = r
	a.reviseLocked(r.set.All())
	return r, nil
}

// loadCorrections reads the table, and the corrections that a restore has left.
func (a *Archive) loadCorrections(ctx context.Context) error {
	snapshot := a.tables.Load().Snapshot()
	defer snapshot.Close()
	if _, err := a.loadRecord(ctx, snapshot); err != nil {
		return err
	}
	restored, err := a.store.List(ctx, RestoredDir)
	if err != nil {
		return err
	}
	for _, o := range restored {
		data, err := a.store.Get(ctx, o.Name)
		if errors.Is(err, objstore.ErrCorrupt) {
			return fmt.Errorf("%w; it has the erasures of a later backup: restore the history again", err)
		} else if err != nil {
			return err
		}
		r, err := decodeRecord(data)
		if err != nil {
			return err
		}
		a.Revise(r.set.All()...)
	}
	a.restored.Store(len(restored) > 0)
	return nil
}

// removeRestored deletes those corrections once the table has them.
func (a *Archive) removeRestored(ctx context.Context) error {
	restored, err := a.store.List(ctx, RestoredDir)
	for _, o := range restored {
		err = errors.Join(err, a.store.Remove(ctx, o.Name))
	}
	a.restored.Store(err != nil)
	return err
}

// commitRecord commits a change together with new contents of the table.
func (a *Archive) commitRecord(ctx context.Context, v *View, c change, next record) error {
	data, rows, err := next.encode()
	if err != nil {
		return err
	}
	f, err := v.batch.Put(ctx, string(Corrections), 0, data)
	if err != nil {
		return err
	}
	f.Rows = rows
	edit := c.edit
	c.edit = func(tx *iceberg.Tx, s *state) error {
		if v.record.file.Name != "" {
			tx.Remove(string(Corrections), v.record.file)
		}
		tx.Add(string(Corrections), f)
		if edit == nil {
			return nil
		}
		return edit(tx, s)
	}
	return a.commit(ctx, v, c)
}
