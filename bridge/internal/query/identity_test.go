package query

import (
	"context"
	"encoding/binary"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	bolt "go.etcd.io/bbolt"

	"sluice/bridge/internal/archive"
	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/sheet"
	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/systopic"
	"sluice/core/vfs"
	"sluice/internal/testkit"
)

// meterName is that of the only device of a lifeStory.
const meterName = "water/wm-1"

// lifeStory is a site that begins with the release before the registry. Its meter reports once a day.
type lifeStory struct {
	*rig
	cluster  *testkit.Cluster
	mappings *decode.Source
	listZone string // from the device list
	zone     string // from the mapping
	pool     string
	days     int
	old      map[string][]time.Time // the readings in history.db, by their zone
}

func orders(events []string) (all [][]string) {
	if len(events) == 1 {
		return [][]string{events}
	}
	for i, first := range events {
		for _, rest := range orders(slices.Delete(slices.Clone(events), i, i+1)) {
			all = append(all, append([]string{first}, rest...))
		}
	}
	return all
}

func TestOneDeviceInEveryOrderOfEvents(t *testing.T) {
	t.Parallel()
	for i, order := range orders([]string{"import", "mapping", "upgrade", "report", "gateway"}) {
		// The device list alternates in a way that gives both cases to each order of any two events.
		listZone := []string{"", "west"}[(i+i/2+i/6+i/24)%2]
		t.Run(strings.Join(append(order, listZone), ","), func(t *testing.T) {
			s := newLifeStory(t, listZone)
			events := map[string]func(){
				"import": s.importRow, "mapping": s.addZone, "upgrade": s.upgrade, "gateway": s.addGateway,
				"report": func() { s.report("gateway-1") },
			}
			for _, event := range order {
				events[event]()
			}
			s.report("gateway-1")
			s.expectOneDevice()
		})
	}
}

func newLifeStory(t *testing.T, listZone string) *lifeStory {
	cluster := testkit.NewCluster(t, kfake.SeedTopics(1, "mqtt", systopic.Inventory))
	r := &rig{t: t, dir: t.TempDir(), registry: inventory.New(inventory.Limits{Total: 99, PerGateway: 99})}
	r.client = cluster.Client(kgo.DisableClientMetrics(), kgo.ProducerLinger(0))
	s := &lifeStory{rig: r, cluster: cluster, listZone: listZone, old: map[string][]time.Time{}}
	s.write("devices.csv", "device,zone\nwm-1,"+listZone+"\n")
	mappings, err := decode.Open(s.write("mappings.yaml", "devices: devices.csv"))
	must(t, err)
	s.mappings = mappings.WithResolver(r.registry)
	return s
}

func (s *lifeStory) write(name, text string) string {
	path := filepath.Join(s.dir, name)
	must(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// importRow does what the command line does, with a copy of its own.
func (s *lifeStory) importRow() {
	edits, err := inventory.ParseCSV([]byte("device,name,place\nwm-1,Pool meter,north/Pool\n"))
	must(s.t, err)
	_, err = inventory.New(inventory.Limits{}).Edit(s.t.Context(), s.client, "ana", edits, false)
	must(s.t, err)
	s.sync()
}

func (s *lifeStory) addZone() {
	s.zone = "cellar"
	s.write("mappings.yaml", "devices: devices.csv\nmappings: [{match: {filter: water/+}, zone: cellar}]")
	must(s.t, s.mappings.Reload())
}

func (s *lifeStory) addGateway() {
	s.pool = "plant"
	for i := range 5 {
		s.report(fmt.Sprint("gateway-", 2-i%2))
	}
}

// firstDay is at noon, so that the day is the same in history.db's UTC dates as in the local time zone.
func firstDay() time.Time {
	year, month, day := time.Now().AddDate(0, 0, -10).Date()
	return time.Date(year, month, day, 12, 0, 0, 0, time.Local)
}

// report sends the next day's reading. Its record arrives now, like one from a logger, so that turns are frequent.
func (s *lifeStory) report(gateway string) {
	at := firstDay().AddDate(0, 0, s.days)
	s.days++
	if s.Server == nil {
		zone := s.zone
		if s.listZone != "" {
			zone = s.listZone
		}
		s.old[zone] = append(s.old[zone], at)
		return
	}
	record := &kgo.Record{Topic: "mqtt", Key: []byte(meterName), Value: []byte(`{"t": 1}`), Timestamp: at}
	for name, value := range map[string]string{
		payload.HeaderGateway: gateway, payload.HeaderPool: s.pool, payload.HeaderClient: "wm-1",
		payload.HeaderArrival: fmt.Sprint(start.Add(time.Duration(s.days) * time.Minute).UnixMilli()),
	} {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	s.unsent = append(s.unsent, record)
	s.send()
	s.sync()
}

// sync does what the bridge does each second.
func (s *lifeStory) sync() {
	for more := s.Server != nil; more; more = s.registry.Status().Unwritten > 0 {
		must(s.t, s.registry.Sync(s.t.Context(), s.client))
	}
}

// writeHistoryDB stores the old readings as days, in the format that the archive's FORMAT.md describes.
func (s *lifeStory) writeHistoryDB(path string) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true, NoGrowSync: true})
	must(s.t, err)
	must(s.t, db.Update(func(tx *bolt.Tx) error {
		series, err := tx.CreateBucket([]byte("series"))
		must(s.t, err)
		days, err := tx.CreateBucket([]byte("days"))
		must(s.t, err)
		var number uint32
		for zone, times := range s.old {
			number++
			pace := map[int]int64{1: times[len(times)-1].UnixMilli()}
			entry, err := cbor.Marshal(map[int]any{1: zone, 2: "t", 3: meterName, 5: 1, 6: pace})
			must(s.t, err)
			must(s.t, series.Put(binary.BigEndian.AppendUint32(nil, number), entry))
			blocks := map[uint32][]byte{}
			for _, at := range times {
				day := uint32(time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, time.UTC).Unix() / 86400)
				blocks[day/32] = append(blocks[day/32], byte(day%32), 1, 4, 4, 4)
			}
			for block, points := range blocks {
				key := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, block), number)
				sum := crc32.Checksum(points, crc32.MakeTable(crc32.Castagnoli))
				must(s.t, days.Put(key, append(binary.LittleEndian.AppendUint32(nil, sum), points...)))
			}
		}
		return nil
	}))
	must(s.t, db.Close())
}

func (s *lifeStory) upgrade() {
	path, mem := filepath.Join(s.dir, "history.db"), vfs.NewMem()
	s.writeHistoryDB(path) // bbolt reads it from the disk
	must(s.t, mem.MkdirAll(s.dir))
	must(s.t, vfs.WriteFile(mem, path, nil))
	must(s.t, s.registry.Refresh(s.t.Context(), s.client))
	a, err := archive.Open(archive.Options{
		Dir: s.dir, FS: mem, Topics: []string{"mqtt"}, Mappings: s.mappings, Registry: s.registry,
		Feed: feed.New(feed.Options{
			Brokers: s.cluster.ListenAddrs(), KgoOptions: []kgo.Opt{kgo.DisableClientMetrics()}, Mappings: s.mappings,
		}),
	})
	must(s.t, err)
	done := make(chan error)
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	go func() { done <- a.Run(ctx) }()
	s.t.Cleanup(func() {
		cancel()
		must(s.t, <-done)
	})
	testkit.Await(s.t, "the end of the migration", func() error {
		_, err := mem.Stat(path)
		if err == nil || a.Status().Migrating {
			return fmt.Errorf("the status is %+v", a.Status())
		}
		return nil
	})
	s.Server = New(a, s.mappings, DefaultLimits(), slog.New(slog.DiscardHandler))
	s.sync()
}

// exported returns some columns of a CSV export, separated by spaces.
func (r *rig) exported(columns string, parameters ...string) (lines []string) {
	r.t.Helper()
	w := r.get("export", parameters...)
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(w.Body.String(), sheet.ByteOrderMark))).ReadAll()
	if err != nil || len(rows) == 0 {
		r.t.Fatal(w.Code, w.Body, err)
	}
	for _, row := range rows[1:] {
		var cells []string
		for column := range strings.FieldsSeq(columns) {
			cells = append(cells, row[slices.Index(rows[0], column)])
		}
		lines = append(lines, strings.Join(cells, " "))
	}
	return lines
}

func (s *lifeStory) expectOneDevice() {
	var listed []string
	for _, d := range s.registry.Select(nil) {
		listed = append(listed, fmt.Sprint(d.Name, ", ", d.Label(), ", ", d.Location(), ", ", d.State))
	}
	equal(s.t, "devices", listed, []string{meterName + ", Pool meter, north/Pool, active"})
	equal(s.t, "duplicates", len(s.registry.Duplicates()), 0)
	d, err := s.registry.Find(meterName)
	must(s.t, err)

	from, exported := firstDay().AddDate(0, 0, -1), 0
	for _, line := range s.exported("device_id count", "select", "place=north/Pool", "resolution", "day",
		"from", from.Format(time.DateOnly)) {
		count, err := strconv.Atoi(strings.TrimPrefix(line, d.ID+" "))
		must(s.t, err)
		exported += count
	}
	equal(s.t, "exported readings", exported, s.days)

	var explored struct {
		Charts []struct {
			Series []struct {
				ID     string
				Counts []float64
			}
		}
	}
	response := s.explored("place=north", "", "measure=t&step=day&by=device", int(from.Sub(start).Hours()), 72)
	must(s.t, json.Unmarshal([]byte(response), &explored))
	charted := map[string]float64{}
	for _, series := range explored.Charts[0].Series {
		for _, count := range series.Counts {
			charted[series.ID] += count
		}
	}
	equal(s.t, "charted readings", charted, map[string]float64{d.ID: float64(s.days)})
	s.expect(`sum_over_time(t:day:count[30d])`, 72*time.Hour, "device_id", fmt.Sprint(d.ID, " ", s.days))
}
