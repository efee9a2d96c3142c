package bridge

import (
	"errors"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/systopic"
)

// documentsStatus is the field "documents" of /status.
type documentsStatus struct {
	Loaded bool   `json:"loaded"`
	Error  string `json:"error,omitempty"`
}

func (b *Bridge) showDocuments() {
	store := b.edited
	problem := func() error { return errors.Join(b.state.Topic(systopic.Documents).Err(), store.Problem()) }
	set := metrics.NewSet()
	set.NewGauge("sluice_documents_skipped_records", func() float64 { return float64(store.Skipped()) })
	b.addStatus("documents", set, func() any {
		s := documentsStatus{Loaded: store.Ready() == nil}
		if err := problem(); err != nil {
			s.Error = err.Error()
		}
		return s
	})
	b.addAlert("documents", "warning", problem)
}
