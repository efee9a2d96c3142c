// Package history keeps what sensors have measured: the average, the lowest and the highest value of each minute, hour and day, for each device and for each zone.
//
// It reads the topics of readings into one file. A save writes points and the positions in the topics together, so each reading counts once, whatever ends the
// process. A file that is lost or damaged is made again from what the topics still have. DESIGN.md says how, FORMAT.md what the file holds.
package history

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/bridge/position"
	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/undecoded"
)

const (
	// FileName is that of the history in its directory.
	FileName = "history.db"
	// sizeMax32 is what a 32-bit process can map into its memory beside everything else.
	sizeMax32 = 512 << 20
	// seriesMax limits the series of devices, which are all in memory. A device with five measures has five.
	// Limit: Series in the history.
	seriesMax = 200_000
	// cellsMax bounds the minutes that wait for a save, some 20 MB. Only a history that is made again reaches it.
	cellsMax = 200_000
	// saveInterval is how much is read again after a kill. Each save writes the last hour of each series anew.
	saveInterval = 5 * time.Minute
	// aheadMax is how far the clock of a device may be ahead.
	// Limit: Time by which a reading may be ahead of the clock and still enter the history.
	aheadMax = time.Hour
)

// Limits say how much is kept.
type Limits struct {
	Size    int64         // bytes on disk. Beyond them the oldest minutes go first, then hours, then days
	Minutes time.Duration // how long minutes are kept
	Hours   time.Duration
	Days    time.Duration
}

// DefaultLimits suit a city of 10,000 devices.
func DefaultLimits() Limits {
	const day = 24 * time.Hour
	return Limits{Size: 4 << 30, Minutes: 14 * day, Hours: 400 * day, Days: 3660 * day}
}

// Options of a history. Limits that are 0 are the default ones.
type Options struct {
	Dir         string
	Brokers     []string
	Topics      []string
	KgoOptions  []kgo.Opt      // TLS, SASL
	Mappings    *decode.Source // nil: the built-in profiles
	HideSamples bool           // Status omits the payloads of messages
	Limits      Limits
	Logger      *slog.Logger
}

// Series names what points are about: a device's measure, or that of a whole zone when Device is "".
type Series struct {
	Zone    string `cbor:"1,keyasint"`
	Measure string `cbor:"2,keyasint"`
	Device  string `cbor:"3,keyasint,omitempty"`
}

// Point sums up the readings of a minute, an hour or a day.
type Point struct {
	Time    int64   `json:"t"` // ms since 1970, its beginning
	Average float64 `json:"a"`
	Min     float64 `json:"l"`
	Max     float64 `json:"h"`
	Count   int64   `json:"n"`
}

// History keeps points. Open it, then Run it. Its other methods may be called from anywhere.
type History struct {
	o       Options
	store   *store
	damage  *damage
	set     *metrics.Set
	taken   *metrics.Counter
	leftOut *metrics.Counter
	text    *metrics.Counter

	omissions    undecoded.Log // messages with readings that were left out
	rebuilding   atomic.Bool
	events       *position.Log
	source, disk health.Monitor

	mu struct {
		sync.RWMutex
		series   map[Series]*series
		byDevice map[string][]Series // by the id of a device; the series may have been removed since
		budget   *payload.Budget
		retiring map[Series]bool // the next save marks these as retired
		leftOut  LeftOut
		rebuilds int
		lastID   uint32
		minutes  map[uint32]map[uint32]*cell // that wait for a save, by series and minute
		cells    int                         // in minutes
		saves    uint64
		bytes    int64
		backlog  int64
	}

	// Only Run uses these.
	topics       map[string]*topicPosition
	ledger       ledger // of the records since the last save
	decoder      reading.Decoder
	mappings     *decode.Decoder // at the last record
	unrecognised int64           // records
	daysFrom     uint32          // in a draft, the minute before which days are not written
}

// Open opens the file, or makes one. A damaged file is put aside and made again.
func Open(o Options) (*History, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Limits = o.Limits.orDefault()
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the history directory: %w", err)
	}
	h := &History{o: o, set: metrics.NewSet(), decoder: reading.Decoder{Mappings: o.Mappings}}
	h.decoder.Discover, h.decoder.Uncounted = true, true // it reads further back than the dashboard, which counts
	h.damage = &damage{logger: o.Logger}
	h.events = position.NewLog("history", o.Logger, h.set)
	h.source.Name, h.source.Logger, h.disk.Name, h.disk.Logger = "history", o.Logger, "history file", o.Logger
	err := h.open()
	if isDamage(err) {
		err = h.again(err)
	}
	if err != nil {
		return nil, fmt.Errorf("open the history in %s: %w", o.Dir, err)
	}
	h.register()
	return h, nil
}

// again puts a damaged file aside, in place of an earlier one, and begins a new one.
func (h *History) again(cause error) error {
	file := filepath.Join(h.o.Dir, FileName)
	h.o.Logger.Warn("history file is corrupt; rebuilding it from the topics", "error", cause, "file", file+".damaged")
	if err := os.Rename(file, file+".damaged"); err != nil {
		return fmt.Errorf("rename the corrupt history file: %w", err)
	}
	h.damage.note(fmt.Sprintf("the whole file, which was renamed to %s.damaged at %s", FileName,
		time.Now().UTC().Format(time.RFC3339)))
	return h.open()
}

func (l Limits) orDefault() Limits {
	standard := DefaultLimits()
	for _, f := range []struct{ own, standard *time.Duration }{{&l.Minutes, &standard.Minutes}, {&l.Hours, &standard.Hours}, {&l.Days, &standard.Days}} {
		if *f.own == 0 {
			*f.own = *f.standard
		}
	}
	if l.Size == 0 {
		l.Size = standard.Size
	}
	if strconv.IntSize == 32 {
		l.Size = min(l.Size, sizeMax32)
	}
	return l
}

func (h *History) open() error {
	s, err := openStore(filepath.Join(h.o.Dir, FileName), time.Local, h.damage)
	if err != nil {
		return err
	}
	h.store = s
	if err := errors.Join(h.load(), removeDraft(h.o.Dir)); err != nil {
		return errors.Join(err, s.close())
	}
	return nil
}

// load replaces the state in memory with that of the file.
func (h *History) load() error {
	all, topics, saves, err := h.store.load()
	if err != nil {
		return err
	}
	h.topics, h.ledger, h.mu.saves, h.mu.bytes = topics, ledger{}, saves, h.store.bytes()
	h.mu.series, h.mu.retiring, h.mu.budget = map[Series]*series{}, map[Series]bool{}, payload.NewBudget(seriesMax)
	h.mu.minutes, h.mu.cells = map[uint32]map[uint32]*cell{}, 0
	h.mu.byDevice = map[string][]Series{}
	for _, one := range all {
		if h.mu.lastID = max(h.mu.lastID, one.ID); one.Series == (Series{}) { // its entry is corrupt
			continue
		}
		h.mu.series[one.Series] = one
		h.assignLocked(one, one.deviceID)
		if one.Device != "" {
			h.mu.budget.Restore(one.owner())
		}
	}
	return nil
}

// save writes what was counted since the last save, and up to where the topics are in it. Only Run calls it, so nothing is counted meanwhile.
func (h *History) save(now time.Time) error {
	h.mu.Lock()
	c := &change{number: h.mu.saves + 1, topics: h.topics, ledger: h.ledger, minutes: h.mu.minutes}
	for name, s := range h.mu.series {
		if h.mu.retiring[name] {
			s.retired, s.changed = true, true
		}
		if s.changed {
			c.series = append(c.series, s)
		}
	}
	clear(h.mu.retiring)
	h.mu.Unlock()
	for r, age := range h.ages() {
		c.oldest[r] = minuteOf(now.Add(-age))
	}
	c.oldest[Day] = max(c.oldest[Day], h.daysFrom)
	if err := h.store.save(c); err != nil {
		return fmt.Errorf("save the history: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range c.series {
		s.changed = false
	}
	h.mu.minutes, h.mu.cells, h.mu.saves = map[uint32]map[uint32]*cell{}, 0, c.number
	h.ledger = ledger{}
	return nil
}

func (h *History) ages() [resolutions]time.Duration {
	return [resolutions]time.Duration{h.o.Limits.Minutes, h.o.Limits.Hours, h.o.Limits.Days}
}

// Points are those of a series that begin from..to, the oldest first. There is none for a time without readings.
func (h *History) Points(name Series, r Resolution, from, to time.Time) ([]Point, error) {
	h.mu.RLock()
	defer h.mu.RUnlock() // a rebuild closes the store
	calendar, cells := h.store.calendar, map[uint32]cell{}
	first, last := calendar.slot(r, minuteOf(from)), calendar.slot(r, minuteOf(to))
	if last < first {
		return []Point{}, nil
	}
	for _, s := range h.relatedLocked(name) {
		if err := h.addCellsLocked(cells, s, r, first, last); err != nil {
			return nil, fmt.Errorf("read the history: %w", err)
		}
	}
	out := make([]Point, 0, len(cells))
	for _, slot := range slices.Sorted(maps.Keys(cells)) {
		c := cells[slot]
		out = append(out, Point{calendar.begin(r, slot), c.sum / float64(c.count), c.min, c.max, c.count})
	}
	return out, nil
}

// addCellsLocked merges the cells of a series in the slots first..last into sums.
func (h *History) addCellsLocked(sums map[uint32]cell, s *series, r Resolution, first, last uint32) error {
	add := func(slot uint32, c cell) {
		if sum := sums[slot]; slot >= first && slot <= last {
			sum.merge(c)
			sums[slot] = sum
		}
	}
	stored, saved, err := h.store.cells(s.ID, r, first, last)
	for slot, c := range stored {
		add(slot, c)
	}
	if saved == h.mu.saves { // otherwise a save has written them meanwhile
		for minute, c := range h.mu.minutes[s.ID] {
			add(h.store.calendar.slot(r, minute), *c)
		}
	}
	return err
}

// Reaching returns the finest resolution, from r on, that is kept since a time. Where none is, it is the one that goes back furthest.
func (h *History) Reaching(r Resolution, since time.Time) Resolution {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for ; r < Day; r++ {
		begin := int64(math.MaxInt64)
		if first, ok := h.store.first(r); ok {
			begin = h.store.calendar.begin(r, first)
		}
		coarser, ok := h.store.first(r + 1)
		if begin <= since.UnixMilli() || !ok || h.store.calendar.begin(r+1, coarser+1) > begin {
			break // it is kept, or as long as the others
		}
	}
	return r
}
