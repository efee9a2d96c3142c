package dashboard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/vfs"
)

// The details file keeps across a restart what the history does not store. FORMAT.md describes it.
const (
	detailsName  = "dashboard.bin"
	detailsMagic = "SLDB\x01" // with the version
	// detailsInterval separates two saves. After a kill, the records since the last save are read again.
	detailsInterval = 5 * time.Minute
	// resumeMax limits how far back the dashboard reads after a restart, because live values wait meanwhile.
	resumeMax = 24 * time.Hour
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type storedDetails struct {
	Saved    int64          `cbor:"1,keyasint"` // the dashboard had read all records until then
	Mappings uint64         `cbor:"2,keyasint"` // their digest
	Devices  []storedDevice `cbor:"3,keyasint"`
}

type storedDevice struct {
	Zone       string         `cbor:"1,keyasint"`
	ID         string         `cbor:"2,keyasint"`
	Message    lastMessage    `cbor:"3,keyasint"`
	ClockError int64          `cbor:"4,keyasint,omitempty"`
	Series     []storedSeries `cbor:"5,keyasint"`
	RegistryID string         `cbor:"6,keyasint,omitempty"`
}

type storedSeries struct {
	Measure  string            `cbor:"1,keyasint"`
	Topic    string            `cbor:"2,keyasint,omitempty"`
	Labels   []payload.Label   `cbor:"3,keyasint,omitempty"`
	Quality  string            `cbor:"4,keyasint,omitempty"`
	Position *payload.Position `cbor:"5,keyasint,omitempty"`
	Text     *storedText       `cbor:"6,keyasint,omitempty"`
}

type storedText struct {
	Value    string       `cbor:"1,keyasint"`
	Time     int64        `cbor:"2,keyasint"`
	Received int64        `cbor:"3,keyasint"`
	Pace     reading.Pace `cbor:"4,keyasint"`
	Separate bool         `cbor:"5,keyasint"`
}

func (m *model) storedDevices() []storedDevice {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]storedDevice, 0, len(m.devices))
	for _, d := range m.devices {
		stored := storedDevice{d.zone, d.id, d.message, d.clock.Offset, make([]storedSeries, len(d.series)), d.registryID}
		for i, s := range d.series {
			stored.Series[i] = storedSeries{s.measure, s.topic, s.labels, s.quality, s.position, nil}
			if s.Value.Kind() == payload.Text {
				stored.Series[i].Text = &storedText{s.Value.String(), s.Time, s.Received, s.Pace, s.Separate}
			}
		}
		out = append(out, stored)
	}
	return out
}

// restoreDetails completes the series of the history, and adds text series unless the mappings have changed.
func (m *model) restoreDetails(details *storedDetails, mappings *decode.Decoder) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, stored := range details.Devices {
		r := payload.Reading{Zone: stored.Zone, Device: stored.ID}
		mappings.Devices().Apply(&r)
		for _, one := range stored.Series {
			r.Measure = one.Measure
			s := m.series[reading.SourceOf(&r)]
			if t := one.Text; s == nil && t != nil && details.Mappings == mappings.Digest() {
				if s, _ = m.seriesLocked(reading.SourceOf(&r), ""); s != nil { // nil if there is no room
					s.Value, s.Time, s.Received = payload.String(t.Value), t.Time, t.Received
					s.Pace, s.Separate, s.position, s.fresh = t.Pace, t.Separate, r.Position, false
					s.device.setName(r.Name)
					s.device.heard(s)
				}
			}
			if s == nil {
				continue
			}
			if s.topic, s.labels, s.quality = one.Topic, one.Labels, one.Quality; s.position == nil {
				s.position = one.Position
			}
		}
		if d := m.devices[deviceKey{r.Zone, r.Device}]; d != nil {
			d.message, d.clock.Offset = stored.Message, stored.ClockError
			m.identifyLocked(d, stored.RegistryID)
			m.rawBytes += len(d.message.Payload)
		}
	}
}

func encodeDetails(details *storedDetails) ([]byte, error) {
	body, err := cbor.Marshal(details)
	head := binary.BigEndian.AppendUint32([]byte(detailsMagic), crc32.Checksum(body, castagnoli))
	return append(head, body...), err
}

func decodeDetails(data []byte) (*storedDetails, error) {
	const headBytes = len(detailsMagic) + 4
	if len(data) < headBytes || !strings.HasPrefix(string(data[:headBytes]), detailsMagic) {
		return nil, errors.New("the cache file has an unknown format or version")
	}
	if binary.BigEndian.Uint32(data[len(detailsMagic):]) != crc32.Checksum(data[headBytes:], castagnoli) {
		return nil, errors.New("checksum mismatch")
	}
	mode, err := cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid}.DecMode() // record keys and headers can be binary
	if err != nil {
		return nil, err
	}
	details := &storedDetails{}
	return details, mode.Unmarshal(data[headBytes:], details)
}

// loadDetails applies the details file, and returns the time from which the topics must be read.
func (d *Dashboard) loadDetails() time.Time {
	now := d.model.now()
	since := now.Add(-chartLength)
	if d.o.Data == "" {
		return since
	}
	name := filepath.Join(d.o.Data, detailsName)
	data, err := vfs.ReadFile(vfs.OS, name)
	var details *storedDetails
	if err == nil {
		details, err = decodeDetails(data)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			d.o.Logger.Warn("cannot read the dashboard's cache file; text readings and each device's "+
				"last message will be missing until new messages arrive",
				"file", name,
				"error", err)
		}
		return since
	}
	d.model.restoreDetails(details, d.o.Mappings.Decoder())
	d.caughtUp.Store(details.Saved)
	resume := max(details.Saved-chartLength.Milliseconds(), now.Add(-resumeMax).UnixMilli())
	return time.UnixMilli(min(resume, since.UnixMilli()))
}

func (d *Dashboard) saveDetails() error {
	data, err := encodeDetails(&storedDetails{d.caughtUp.Load(), d.o.Mappings.Decoder().Digest(), d.model.storedDevices()})
	if err == nil {
		err = vfs.WriteFile(vfs.OS, filepath.Join(d.o.Data, detailsName), data)
	}
	if err != nil {
		return fmt.Errorf("save %s: %w", detailsName, err)
	}
	return nil
}

// keepDetails saves the details file at intervals and when ctx ends. A failure does not stop the dashboard.
func (d *Dashboard) keepDetails(ctx context.Context) error {
	for d.o.Data != "" && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(detailsInterval):
		}
		if err := d.saveDetails(); err != nil {
			d.o.Logger.Warn("cannot save the dashboard's cache file; after a restart, text readings and "+
				"each device's last message will be outdated",
				"error", err)
		}
	}
	return nil
}
