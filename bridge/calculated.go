package bridge

import (
	"sluice/bridge/internal/calculated"
	"sluice/bridge/internal/query"
	"sluice/bridge/stream"
)

// openCalculated adds calculated measures to the queries of the history, and gives their values to the alert rules.
func (b *Bridge) openCalculated(queries *query.Server) {
	store := calculated.NewStore(b.edited)
	queries.Calculated = store
	b.calculated = &calculated.Publisher{
		Store: store, History: queries, Client: b.state.Client,
		Rules: func() []stream.Rule { return b.alerts.stream.Rules() },
	}
	b.addRoutes(store.Routes(queries))
	b.addComponent("calculated", "gives alert rules the values of calculated measures", b.calculated.Run)
	b.addAlert("calculated measures", "warning", b.calculated.Problem)
}

// calculatedMeasures returns nil without a history.
func (b *Bridge) calculatedMeasures() *calculated.Store {
	if b.calculated == nil {
		return nil
	}
	return b.calculated.Store
}
