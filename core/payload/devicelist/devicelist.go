// Package devicelist reads the CSV file that gives devices their display name, zone and position.
//
// It reads files as spreadsheets save them: in UTF-8, UTF-16 or Windows-1252, separated by commas, semicolons or tabs,
// with decimal commas, with title rows above the header, and with rows of units or totals.
package devicelist

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"sluice/core/payload"
)

// devicesMax limits a list. It exceeds the number of series that any component keeps.
// Limit: Devices in a device list.
const devicesMax = 1_000_000

// Device is one row of the list. Its fields are empty where the row has no value.
type Device struct {
	Name, Zone string
	Position   *payload.Position
}

// List is an immutable device list. A nil List is empty.
type List struct{ devices map[string]Device }

// Len returns the number of devices.
func (l *List) Len() int {
	if l == nil {
		return 0
	}
	return len(l.devices)
}

// Lookup returns the row with the device's name. Without one, it returns the row with the longest trailing levels of
// that name, so that the row "kitchen" applies to zigbee2mqtt/kitchen.
func (l *List) Lookup(device string) (Device, bool) {
	for more := l != nil; more; _, device, more = strings.Cut(device, "/") {
		if d, ok := l.devices[device]; ok {
			return d, true
		}
	}
	return Device{}, false
}

// Apply gives a reading the name and the zone of its device, and the position unless the payload has one.
func (l *List) Apply(r *payload.Reading) {
	if d, ok := l.Lookup(r.Device); ok {
		r.Name, r.Zone, r.Position = cmp.Or(d.Name, r.Name), cmp.Or(d.Zone, r.Zone), cmp.Or(r.Position, d.Position)
	}
}

// Parse reads a device list. Its error names the line and the value.
func Parse(data []byte) (*List, error) {
	t, err := openTable(data)
	if err != nil {
		return nil, err
	}
	l := &List{devices: map[string]Device{}}
	lines := map[string]int{}
	for t.next() {
		id, d, err := parseRow(t)
		if err != nil && IsMargin(t.row, len(l.devices) == 0) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("line %d: %w", t.line, err)
		}
		if id == "" {
			continue
		}
		if other, twice := l.devices[id]; twice && !d.equal(other) {
			return nil, fmt.Errorf("line %d: device %q is also on line %d, with a different name, zone or position",
				t.line, id, lines[id])
		}
		if l.devices[id], lines[id] = d, t.line; len(l.devices) > devicesMax {
			return nil, fmt.Errorf("the device list has more than %d devices", devicesMax)
		}
	}
	if t.err != nil {
		return nil, t.err
	}
	return l, nil
}

func (d Device) equal(o Device) bool {
	samePosition := d.Position == o.Position || d.Position != nil && o.Position != nil && *d.Position == *o.Position
	return d.Name == o.Name && d.Zone == o.Zone && samePosition
}

// rounded matches a long identifier that a spreadsheet has turned into a number, such as 8.61234E+14.
var rounded = regexp.MustCompile(`^\d[.,]\d+E\+\d+$`)

func parseRow(t *table) (id string, d Device, err error) {
	id, d = t.cell(columnDevice), Device{Name: t.cell(columnName), Zone: t.cell(columnZone)}
	lat, lon := t.cell(columnLat), t.cell(columnLon)
	switch {
	case id == "" && d.Name+d.Zone+lat+lon != "":
		return id, d, errors.New("the row has no device id")
	case rounded.MatchString(id):
		return id, d, fmt.Errorf("invalid device id %q: a spreadsheet has rounded it to scientific notation; "+
			"format the device column as text", id)
	case max(len(id), len(d.Name), len(d.Zone)) > payload.NameBytesMax:
		return id, d, fmt.Errorf("a value is longer than %d bytes", payload.NameBytesMax)
	case isBlank(lat) && isBlank(lon):
		return id, d, nil
	}
	y, okLat := degrees(lat, "N", "S")
	x, okLon := degrees(lon, "E", "W")
	if d.Position = payload.NewPosition(y, x); !okLat || !okLon || d.Position == nil {
		return id, d, fmt.Errorf("invalid position %q, %q: "+
			"give latitude and longitude in decimal degrees, such as 48.39 and -4.49", lat, lon)
	}
	return id, d, nil
}

func isBlank(cell string) bool {
	switch strings.ToLower(cell) {
	case "", "-", "na", "n/a", "#n/a", "null", "nan", "none":
		return true
	}
	return false
}

var degreeSigns = strings.NewReplacer(",", ".", "−", "-", "°", "", " ", "")

// degrees parses a coordinate such as -4.49, "-4,49" or 4.49° W.
func degrees(cell, positive, negative string) (float64, bool) {
	text, flipped := strings.CutSuffix(strings.TrimSuffix(degreeSigns.Replace(cell), positive), negative)
	v, ok := payload.ParseNumber(text)
	f, _ := v.Float()
	if flipped {
		return -f, ok && f >= 0
	}
	return f, ok
}
