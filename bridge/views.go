package bridge

import "sluice/bridge/internal/views"

func (b *Bridge) openViews() error {
	b.addRoutes(views.New(b.edited).Routes())
	return nil
}
