package archive

import (
	"iter"

	"sluice/core/payload/decode"
)

// DeviceRow is a device with its present names, as in the table of devices.
type DeviceRow = deviceRow

// DevicesVersion changes when the result of Devices may have changed.
type DevicesVersion struct {
	series   *seriesTable
	shape    int64
	mappings *decode.Decoder
	registry [2]int64 // its changes and its devices
}

// DevicesVersion returns the version of the devices.
func (c Catalog) DevicesVersion(mappings *decode.Decoder) DevicesVersion {
	registry := c.registry
	_, shape := c.table.size()
	return DevicesVersion{c.table, shape, mappings, [2]int64{registry.Changes(), int64(registry.Status().Devices)}}
}

// Devices yields the devices that have series, joined with the registry and the device list of the mappings.
func (c Catalog) Devices(mappings *decode.Decoder) iter.Seq[DeviceRow] {
	return func(yield func(DeviceRow) bool) {
		for row := range scan(c.table, func(all []DeviceRow, d device) []DeviceRow {
			return append(all, DeviceRow{DeviceID: d.id(), Zone: d.name().Zone, Name: d.name().Device})
		}) {
			if !yield(joinDevice(c.registry, mappings, row)) {
				return
			}
		}
	}
}
