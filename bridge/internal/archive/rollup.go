package archive

import (
	"context"
	"errors"
	"slices"

	"sluice/bridge/internal/iceberg"
	"sluice/bridge/internal/sorted"
)

var cellSchema = &sorted.Schema{Replace: true, Columns: []sorted.Column{{ID: 4, Name: "count", Type: sorted.Int}}}

func (a *Archive) rollUp(ctx context.Context, v *View, _ bool) (bool, error) {
	files, err := v.files(ctx, Readings, 0, forever)
	if files = slices.DeleteFunc(files, func(f file) bool { return !f.fresh }); len(files) == 0 {
		return false, err
	}
	for i := range files {
		files[i].fresh = false
	}
	return true, a.commit(ctx, v, change{update: files, edit: func(*iceberg.Tx, *state) error { return nil }})
}

func (a *Archive) keepMinutes(context.Context, *View, []file) (change, error) { return change{}, nil }

func (a *Archive) cutCells(context.Context, *View, int64) (change, int64, error) {
	return change{}, 0, nil
}

func (a *Archive) rederive(context.Context, *View, Missing) (change, bool, error) {
	return change{}, false, errors.ErrUnsupported
}
