package archive

import (
	"net/http"

	"sluice/bridge/internal/iceberg"
)

// RESTCatalog returns the Iceberg REST catalog of the readings and the devices. It omits the aggregates, which have
// replaced rows until their files are merged.
func (a *Archive) RESTCatalog() http.Handler {
	return iceberg.Catalog("history", []string{string(Readings), string(Devices)}, func() (*iceberg.Snapshot, error) {
		if w := a.tables.Load(); w != nil {
			return w.Snapshot(), nil
		}
		return nil, errNotLoaded
	})
}
