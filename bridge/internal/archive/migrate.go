package archive

import "context"

type migration struct{}

func (a *Archive) beginMigration(*state, *intake) error { return nil }

func (a *Archive) migrate(context.Context, *View) (bool, error) { return false, nil }
