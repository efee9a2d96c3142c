package bridge

import "sluice/bridge/internal/views"

func (b *Bridge) openViews() error {
	b.views = views.New(b.edited)
	b.addRoutes(b.views.Routes())
	return nil
}
