package bridge

import "sluice/bridge/history"

func (b *Bridge) openHistory() error {
	c := &b.config
	if c.Data == "" {
		return nil
	}
	h, err := history.Open(history.Options{
		Dir: c.Data, Brokers: c.Core, KgoOptions: b.kafka, Topics: c.Dashboard.Topics, Mappings: b.mappings,
		HideSamples: b.options.HideSamples, Logger: b.loggerFor("history"),
		Limits: history.Limits{
			Size: c.History.Bytes, Minutes: c.History.Minutes, Hours: c.History.Hours, Days: c.History.Days,
		},
	})
	if err != nil {
		return err
	}
	b.options.History = h
	b.addComponent("history", "stores past readings for the dashboard", h.Run)
	b.addStatus("history", h.Metrics(), func() any { return h.Status() })
	b.addCheck("history", "warning", h.Health)
	b.addAlert("history file", "warning", h.Damage)
	return nil
}
