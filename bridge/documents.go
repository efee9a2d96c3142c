package bridge

import (
	"context"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/documents"
)

// documentsStatus is the field "documents" of /status.
type documentsStatus struct {
	Loaded bool   `json:"loaded"`
	Error  string `json:"error,omitempty"`
}

// openDocuments must run before the steps that register a kind of document.
func (b *Bridge) openDocuments() error {
	store := documents.New(b.loggerFor("documents"))
	b.edited = store
	run := func(ctx context.Context, shared *kgo.Client) error {
		kafka, err := b.newClient("sluice-documents", kgo.ProducerLinger(0))
		if err != nil {
			return err
		}
		defer kafka.Close()
		store.Inspector = shared
		store.Run(ctx, kafka)
		return nil
	}
	b.addPoller("documents", "follows what people edit on the dashboard", run)
	set := metrics.NewSet()
	set.NewGauge("sluice_documents_skipped_records", func() float64 { return float64(store.Skipped()) })
	b.addStatus("documents", set, func() any {
		s := documentsStatus{Loaded: store.Ready() == nil}
		if err := store.Problem(); err != nil {
			s.Error = err.Error()
		}
		return s
	})
	b.addAlert("documents", "warning", store.Problem)
	return nil
}
