package bridge

import (
	"context"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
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
	b.addComponent("documents", "follows what people edit on the dashboard", func(ctx context.Context) error {
		kafka, err := client.New(b.config.Core, "sluice-documents", b.kafka, kgo.MetadataMinAge(syncInterval/4),
			kgo.RetryTimeout(syncRetryTimeout), kgo.ProducerLinger(0), kgo.DisableClientMetrics())
		if err != nil {
			return err
		}
		defer kafka.Close()
		store.Run(ctx, kafka)
		return nil
	})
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
