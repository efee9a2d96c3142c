// Package systopic is the one list of Sluice's own topics. They hold offsets, permissions, configuration and state,
// so no device may write to them.
package systopic

import "slices"

// Topics of the core.
const (
	Offsets      = "__consumer_offsets"
	Transactions = "__transaction_state"
	Shares       = "__share_group_state"
	Metadata     = "__cluster_metadata"
	Audit        = "sluice.audit"
)

// Topics of the gateways, the bridge and the connectors. Where a name is a setting, this is its default.
const (
	DeadLetter    = "sluice.dead-letter"
	Gateways      = "sluice.gateways"
	GatewayConfig = "sluice.gateway-config"
	Devices       = "sluice.devices"
	Alerts        = "sluice.alerts"
	AlertState    = "sluice.alert-state"
	ConnectState  = "sluice.connect-state"
	Readings      = "sluice.readings"
)

var all = []string{
	Offsets, Transactions, Shares, Metadata, Audit,
	DeadLetter, Gateways, GatewayConfig, Devices, Alerts, AlertState, ConnectState, Readings,
}

// All returns the names of Sluice's own topics.
func All() []string { return slices.Clone(all) }

// Is reports whether topic is one of Sluice's own.
func Is(topic string) bool { return slices.Contains(all, topic) }
