package bridge

import (
	"fmt"
	"net/http"
	"os"
	"time"

	"sluice/bridge/history"
	"sluice/bridge/internal/archive"
	"sluice/bridge/internal/load"
	"sluice/core/objstore"
	"sluice/core/vfs"
)

func (b *Bridge) openHistory() (err error) {
	c, m := &b.config.History, &b.program.Machine
	if b.config.Data == "" {
		return nil
	}
	o := archive.Options{
		Dir: b.config.Data, Feed: b.feed, Topics: b.config.Dashboard.Topics, Mappings: b.mappings, Registry: b.devices,
		HideSamples: b.options.HideSamples, Logger: b.loggerFor("history"),
		FS: m.FS, Store: m.Store, Member: m.Name, CommitInterval: m.CommitInterval,
		Limits: archive.Limits{
			Size: c.Bytes, Series: c.Series, Readings: c.Readings, Minutes: c.Minutes, Hours: c.Hours, Days: c.Days,
		},
	}
	if c.Location != "" {
		if o.Store, err = objstore.Open(vfs.OS, c.Location, os.Getenv); err != nil {
			return fmt.Errorf("history.location: %w", err)
		}
	}
	a, err := archive.Open(o)
	if err != nil {
		return err
	}
	h := (*history.History)(a)
	b.options.History = h
	b.options.Handlers["/iceberg/"] = forViewersOfAll(http.StripPrefix("/iceberg", a.RESTCatalog()))
	b.addRoutes(load.New(a, b.devices, b.state.Connect).Routes())
	b.addComponent("history", "stores past readings for the dashboard", a.Run)
	b.addStatus("history", a.Metrics(), func() any { return h.Status() })
	b.addCheck("history", "warning", a.Health)
	b.addAlert("history file", "warning", a.Damage)
	b.addAlert("history space", "warning", a.Space)
	b.addAlert("history series", "warning", a.SeriesLimit)
	return nil
}

// learntInterval lets alert rules hold a value for as long as the history does.
func (b *Bridge) learntInterval(deviceID, measure string) time.Duration {
	if b.options.History == nil {
		return 0
	}
	return (*archive.Archive)(b.options.History).Catalog().Interval(deviceID, measure)
}
