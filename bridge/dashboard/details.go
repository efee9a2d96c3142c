package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/bridge/history"
	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/devicelist"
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
	// detailsChunk is how many devices are encoded at a time, while the model is locked.
	detailsChunk = 1000
	headBytes    = len(detailsMagic) + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type storedDetails struct {
	Saved    int64             `cbor:"1,keyasint"` // the dashboard had read all records until then
	Mappings uint64            `cbor:"2,keyasint"` // their digest
	Devices  []cbor.RawMessage `cbor:"3,keyasint"` // each is a storedDevice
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

// detailsDecoder accepts any text, because record keys and headers can be binary.
var detailsDecoder = func() cbor.DecMode {
	mode, err := cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid, MaxArrayElements: math.MaxInt32}.DecMode()
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return mode
}()

// encodeDevices encodes a chunk of the devices from an index on. It returns nothing after the last.
func (m *model) encodeDevices(from int, out *bytes.Buffer) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var stored storedDevice
	for _, d := range m.all[min(from, len(m.all)):min(from+detailsChunk, len(m.all))] {
		stored = storedDevice{d.zone, d.id, d.message, d.clock.Offset, stored.Series[:0], d.registryID}
		for _, s := range d.series {
			one := storedSeries{s.measure(), s.topic, s.labels, s.names.Value().quality, s.position, nil}
			if s.kind() == payload.Text {
				one.Text = &storedText{s.value().String(), s.time, s.received(), s.pace(), s.is(separate)}
			}
			stored.Series = append(stored.Series, one)
		}
		if err := cbor.MarshalToBuffer(&stored, out); err != nil {
			return err
		}
	}
	return nil
}

// restoreDetails completes the series of the history, and adds text series unless the mappings have changed.
func (m *model) restoreDetails(details *storedDetails, mappings *decode.Decoder) {
	for _, data := range details.Devices {
		var stored storedDevice
		if detailsDecoder.Unmarshal(data, &stored) == nil {
			m.mu.Lock()
			m.restoreDeviceLocked(&stored, mappings.Devices(), details.Mappings == mappings.Digest())
			m.mu.Unlock()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweepLocked(len(m.all))
}

func (m *model) restoreDeviceLocked(stored *storedDevice, list *devicelist.List, withText bool) {
	r := payload.Reading{Zone: stored.Zone, Device: stored.ID}
	list.Apply(&r)
	for _, one := range stored.Series {
		r.Measure = one.Measure
		s := m.findLocked(reading.SourceOf(&r))
		if t := one.Text; s == nil && t != nil && withText {
			if s, _ = m.seriesLocked(reading.SourceOf(&r), ""); s != nil { // nil if there is no room
				m.adoptLocked(s, &history.Latest{
					Value: payload.String(t.Value), Time: t.Time, Received: t.Received,
					Pace: t.Pace, Separate: t.Separate,
				}, &r)
			}
		}
		if s != nil {
			s.setQuality(one.Quality)
			s.setSource(source{s.sender, one.Topic, one.Labels, cmp.Or(s.position, one.Position)})
		}
	}
	if d := m.devices[deviceKey{r.Zone, r.Device}]; d != nil {
		m.rawBytes += len(stored.Message.Payload) - len(d.message.Payload)
		d.message, d.clock.Offset = stored.Message, stored.ClockError
		m.identifyLocked(d, stored.RegistryID)
	}
}

// writeDetails writes the file in chunks, so that it is never in memory as a whole. The devices are therefore an array
// of indefinite length.
func (d *Dashboard) writeDetails(f vfs.File) error {
	const beginArray, endArray = 0x9f, 0xff
	start, err := cbor.Marshal(storedDetails{Saved: d.caughtUp.Load(), Mappings: d.o.Mappings.Decoder().Digest()})
	if err != nil {
		return err
	}
	start[len(start)-1] = beginArray // in place of null
	sum, chunk := crc32.New(castagnoli), bytes.NewBuffer(start)
	body := io.MultiWriter(sum, io.NewOffsetWriter(f, int64(headBytes)))
	for from := 0; chunk.Len() > 0; from += detailsChunk {
		if _, err := chunk.WriteTo(body); err != nil {
			return err
		}
		if err := d.model.encodeDevices(from, chunk); err != nil {
			return err
		}
	}
	if _, err := body.Write([]byte{endArray}); err != nil {
		return err
	}
	if _, err := f.WriteAt(sum.Sum([]byte(detailsMagic)), 0); err != nil {
		return err
	}
	return f.Sync()
}

func decodeDetails(data []byte) (*storedDetails, error) {
	if len(data) < headBytes || !strings.HasPrefix(string(data[:headBytes]), detailsMagic) {
		return nil, errors.New("the cache file has an unknown format or version")
	}
	if binary.BigEndian.Uint32(data[len(detailsMagic):]) != crc32.Checksum(data[headBytes:], castagnoli) {
		return nil, errors.New("checksum mismatch")
	}
	details := &storedDetails{}
	return details, detailsDecoder.Unmarshal(data[headBytes:], details)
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
	name := filepath.Join(d.o.Data, detailsName)
	f, err := vfs.OS.Create(name + ".tmp")
	if err == nil {
		err = errors.Join(d.writeDetails(f), f.Close())
	}
	if err == nil {
		err = vfs.OS.Rename(name+".tmp", name) // after a crash, the older file would do as well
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
