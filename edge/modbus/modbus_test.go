package modbus

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge/buffer"
	"sluice/edge/command"
	"sluice/edge/ingest"
)

// await waits for a condition that another goroutine or process brings about.
func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick, late := time.Tick(5*time.Millisecond), time.After(time.Minute)
	for !ok() {
		select {
		case <-tick:
		case <-late:
			t.Fatal("timed out waiting until", what)
		}
	}
}

func mapFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "map.csv")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// rig is a master with a buffer.
type rig struct {
	*Master
	t        *testing.T
	fs       *vfs.Mem
	buffer   *buffer.Buffer
	handlers map[string]command.Handler
	online   sync.Map
	stop     func()
}

func start(t *testing.T, line Line, rules ...ingest.Rule) *rig {
	t.Helper()
	r := &rig{t: t, fs: vfs.NewMem(), handlers: map[string]command.Handler{}}
	must(t, errors.Join(Validate([]Line{line}), r.fs.MkdirAll("/buffer")))
	router, err := ingest.NewRouter(rules)
	must(t, err)
	r.buffer, err = buffer.Open(buffer.Options{FS: r.fs, Dir: "/buffer"})
	must(t, err)
	r.Master, err = Open([]Line{line}, Options{
		Door: ingest.NewDoor(router, r.buffer), Logger: slog.New(slog.DiscardHandler),
		Handle:   func(device string, h command.Handler) { r.handlers[device] = h },
		Presence: func(device string, online bool, _ string) { r.online.Store(device, online) },
	})
	must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = r.buffer.Run(ctx) })
	running.Go(func() { r.Run(ctx) })
	r.stop = func() { cancel(); running.Wait() }
	t.Cleanup(r.stop)
	return r
}

func (r *rig) messages() (all []payload.Message) {
	for offset, end := int64(0), r.buffer.Synced(); offset < end; {
		chunk, err := r.buffer.Log().Read(offset, 1<<20, end)
		must(r.t, err)
		data, err := chunk.Bytes()
		must(r.t, err)
		for data = bytes.Clone(data); len(data) > 0; {
			batch, rest, err := record.Next(data)
			must(r.t, err)
			must(r.t, batch.Each(func(one record.Record) error {
				all = append(all, payload.Message{Key: one.Key, Value: one.Value, Headers: slices.Clone(one.Headers)})
				return nil
			}))
			data = rest
		}
		offset = chunk.Next()
		chunk.Release()
	}
	return all
}

// values returns what the bridge decodes for each measure of a device: values, or "bad: " and the reason.
func (r *rig) values(device string) map[string][]string {
	all := map[string][]string{}
	for _, m := range r.messages() {
		var result decode.Result
		if string(m.Key) != device || m.Header(buffer.HeaderGap) != nil {
			continue
		}
		decode.Default().Decode(&m, &result)
		for _, one := range result.Readings {
			all[one.Measure] = append(all[one.Measure], one.Value.String())
		}
		for _, one := range result.Faults {
			all[one.Measure] = append(all[one.Measure], one.Quality+": "+one.Labels[0].Value)
		}
	}
	return all
}

func (r *rig) awaitLast(device, measure, prefix string) {
	r.t.Helper()
	await(r.t, fmt.Sprintf("%s of %s is %s", measure, device, prefix), func() bool {
		all := r.values(device)[measure]
		return len(all) > 0 && strings.HasPrefix(all[len(all)-1], prefix)
	})
}

func (r *rig) write(device, body string) error {
	_, err := r.handlers[device](r.t.Context(), devicemsg.Command{Payload: []byte(body)})
	return err
}

// serveTCP passes each request to respond, which returns nil for no response. It returns the URL.
func serveTCP(t *testing.T, respond func(conn net.Conn, unit byte, request []byte) []byte) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	serve := func(conn net.Conn) {
		defer func() { _ = conn.Close() }()
		for header := make([]byte, 7); ; {
			if _, err := io.ReadFull(conn, header); err != nil {
				return
			}
			request := make([]byte, header[5]-1)
			_, _ = io.ReadFull(conn, request)
			if response := respond(conn, header[6], request); response != nil {
				header[5] = byte(1 + len(response))
				_, _ = conn.Write(append(header, response...))
			}
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return "tcp://" + l.Addr().String()
}

// addresses responds to a read with registers that hold their own addresses. Register 13 does not exist.
func addresses(request []byte) []byte {
	first, count := binary.BigEndian.Uint16(request[1:]), binary.BigEndian.Uint16(request[3:])
	response := []byte{request[0], byte(2 * count)}
	for address := first; address < first+count; address++ {
		if address == 13 {
			return []byte{request[0] | exceptionFlag, byte(illegalAddress)}
		}
		response = binary.BigEndian.AppendUint16(response, address)
	}
	return response
}

func TestOneWrongAddressSpoilsOnePoint(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	url := serveTCP(t, func(_ net.Conn, _ byte, request []byte) []byte { requests.Add(1); return addresses(request) })
	l := Line{URL: url, Timeout: time.Minute}
	u, err := newUnit(Unit{Map: mapFile(t, "name,table,address\nd,input,13\na,input,10\nb,input,11\nc,input,12")})
	must(t, err)
	c := newClient(&l)
	defer c.close()
	for _, want := range []int64{5, 8} { // the split is remembered
		samples, silent := u.read(t.Context(), c)
		var got []string
		for _, s := range samples {
			got = append(got, fmt.Sprint(s.Name, " ", s.Value, " ", s.Err))
		}
		equal(t, got, []string{"d  exception 2: illegal data address", "a 10 <nil>", "b 11 <nil>", "c 12 <nil>"})
		equal(t, []any{requests.Load(), silent}, []any{want, nil})
	}
}

func TestConnectionThatTheDeviceClosedIsReplaced(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	l := Line{Timeout: time.Minute, URL: serveTCP(t, func(conn net.Conn, _ byte, request []byte) []byte {
		if requests.Add(1)%2 == 0 {
			_ = conn.Close()
		}
		return addresses(request)
	})}
	c := newClient(&l)
	defer c.close()
	for range 2 {
		data, err := c.read(t.Context(), 1, holdingRegisters, 7, 1)
		must(t, err)
		equal(t, data, []byte{0, 7})
	}
	sent, err := c.write(t.Context(), 1, requestOf(writeRegister, 0, 1)) // unlike a read, it is not repeated
	equal(t, fmt.Sprint(sent, " ", err, " ", requests.Load()), "true the connection was closed 4")
}

func TestRTUUnitIsLeftAloneAfterATimeout(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0") // it never responds
	must(t, err)
	defer func() { _ = l.Close() }()
	const timeout = 100 * time.Millisecond
	c := newClient(&Line{URL: "rtu+tcp://" + l.Addr().String(), Timeout: time.Minute})
	defer c.close()
	must(t, c.open(t.Context()))
	c.timeout = timeout
	began := time.Now()
	_, err = c.read(t.Context(), 1, holdingRegisters, 0, 1)
	equal(t, err.Error(), errTimeout.Error())
	c.timeout = time.Minute
	for unit, least := range []time.Duration{2 * timeout, (1 + lateTimeouts) * timeout} { // another unit, and the same
		if must(t, c.prepare(t.Context(), byte(unit))); time.Since(began) < least {
			t.Errorf("unit %d may get a request after %v", unit, time.Since(began))
		}
	}
}

func TestWriteThatTimesOutIsNotRetransmitted(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = l.Close() }()
	c := newClient(&Line{URL: "tcp://" + l.Addr().String(), Timeout: time.Minute})
	must(t, c.open(t.Context()))
	conn, err := l.Accept()
	must(t, err)
	defer func() { _ = conn.Close() }()
	c.timeout = 10 * time.Millisecond
	_, err = c.write(t.Context(), 1, requestOf(writeRegister, 0, 1))
	equal(t, err.Error(), errTimeout.Error())
	if _, err := io.ReadAll(conn); !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("the connection was not reset: %v", err)
	}
}

// script is a link whose reads return the chunks, and then time out.
type script struct {
	chunks  []string // in hexadecimal
	written bytes.Buffer
}

func (s *script) Write(p []byte) (int, error) { return s.written.Write(p) }

func (s *script) Read(p []byte) (int, error) {
	if len(s.chunks) == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	n := min(2*len(p), len(s.chunks[0]))
	chunk := s.chunks[0][:n]
	if s.chunks[0] = s.chunks[0][n:]; s.chunks[0] == "" {
		s.chunks = s.chunks[1:]
	}
	return hex.Decode(p, []byte(chunk))
}

func TestFrames(t *testing.T) {
	request, want := requestOf(3, 0, 1), expectation{1, []byte{3, 2}, 4}
	for _, c := range []struct {
		rtu          bool
		chunks, want string
	}{
		{true, "01 0302 0007f9 86", "03020007 <nil>"},
		{true, "00ff 0203020009 3c42 0103020007f986", "03020007 <nil>"}, // noise, and another unit's late response
		{true, "010300000001840a 018302c0f1", "8302 <nil>"},             // the adapter's echo, and an exception
		{true, "0103020008f986", " " + errGarbled.Error()},
		{true, "", " i/o timeout"},
		{false, "0008000000050103020009 0009000000050103020007", "03020007 <nil>"}, // an earlier transaction's
		{false, "00090000000701030400070008", " " + errNotTCP.Error()},
		{false, "0103020007f986", " " + errNotTCP.Error()},
	} {
		link, sent := &script{chunks: strings.Fields(c.chunks)}, "010300000001840a"
		var response []byte
		var err error
		if c.rtu {
			response, err = exchangeRTU(link, request, want, new(echo))
		} else {
			response, err = exchangeTCP(link, 9, request, want, new(echo))
			sent = "000900000006010300000001"
		}
		equal(t, fmt.Sprintf("%x %x %v", link.written.Bytes(), response, err), sent+" "+c.want)
	}
}

func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x01\x03\x02\x00\x07\xf9\x86"))
	f.Fuzz(func(t *testing.T, data []byte) {
		want := expectation{1, []byte{3, 2}, 4}
		rtu, _ := exchangeRTU(&script{chunks: []string{hex.EncodeToString(data)}}, nil, want, new(echo))
		tcp, _ := exchangeTCP(&script{chunks: []string{hex.EncodeToString(data)}}, 9, nil, want, new(echo))
		if len(rtu) != want.sizeOf(rtu) || len(tcp) != want.sizeOf(tcp) {
			t.Fatalf("accepted %x and %x", rtu, tcp)
		}
	})
}

func TestSilentUnitBacksOffAndRecovers(t *testing.T) {
	t.Parallel()
	var alive atomic.Bool
	url := serveTCP(t, func(_ net.Conn, unit byte, request []byte) []byte {
		if unit == 2 && !alive.Load() {
			return []byte{request[0] | exceptionFlag, byte(noTarget)}
		}
		return addresses(request)
	})
	file := mapFile(t, "name,table,address,unit\na,input,7,V\nb,holding,8")
	r := start(t, Line{URL: url, Timeout: time.Minute, Units: []Unit{
		{Name: "good", Map: file, Interval: intervalMin, Zone: "north"},
		{Name: "dead", ID: new(2), Map: file, Interval: intervalMin},
	}}, ingest.Rule{Filter: "modbus/dead", Topic: "other"})
	await(t, "three polls have failed", func() bool { return r.statuses()[1].FailedPolls >= 3 })
	r.awaitLast("dead", "b", "bad: exception 11: gateway target did not respond")
	online, _ := r.online.Load("dead")
	equal(t, online, any(false))
	equal(t, r.Alarms(), []string{"Modbus unit dead is not responding; check the power, wiring and unit id"})
	alive.Store(true)
	r.awaitLast("dead", "b", "8")
	await(t, "the alarm ends", func() bool { return r.Alarms() == nil })
	if s := r.statuses()[1]; s.SkippedPolls < 1+3 { // the waits doubled twice
		t.Fatalf("%+v", s)
	}
	var got []string
	for _, m := range r.messages()[:3] {
		_, rest, _ := strings.Cut(string(m.Value), `Z",`)
		got = append(got, fmt.Sprintf("%s %s %s", m.Header(buffer.HeaderTo), m.Header(ingest.HeaderTopic), rest))
	}
	equal(t, got, []string{
		`mqtt modbus/good "device":"good","measure":"a","type":"integer","value":7,"unit":"V","zone":"north"}`,
		`mqtt modbus/good "device":"good","measure":"b","type":"integer","value":8,"zone":"north"}`,
		`other modbus/dead "device":"dead","measure":"a","type":"none","value":null,"unit":"V","quality":"bad",` +
			`"label_error":"exception 11: gateway target did not respond"}`,
	})
}

func TestFullBufferStopsPollingAndRecordsAGap(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	url := serveTCP(t, func(_ net.Conn, _ byte, request []byte) []byte { requests.Add(1); return addresses(request) })
	r := start(t, Line{URL: url, Timeout: time.Minute, Units: []Unit{
		{Name: "meter", Map: mapFile(t, "name,table,address\na,input,1\nb,input,2"), Interval: intervalMin},
	}})
	r.fs.SetFree(1 << 20)
	await(t, "the buffer is full", r.buffer.Full)
	idle := func() { // the line's goroutine is between two polls
		done := make(chan struct{})
		r.pollers[0].writes <- func() { close(done) }
		<-done
	}
	idle()
	before, skipped := requests.Load(), r.statuses()[0].SkippedPolls
	await(t, "polls are skipped", func() bool { return r.statuses()[0].SkippedPolls >= skipped+2 })
	equal(t, requests.Load(), before)
	r.fs.SetFree(1 << 60)
	await(t, "the gap is stored", func() bool {
		return slices.ContainsFunc(r.messages(), func(m payload.Message) bool {
			return string(m.Header(buffer.HeaderGap)) == "buffer full" &&
				bytes.HasPrefix(m.Value, []byte(`{"gap":{"device":"meter","cause":"buffer full","count":`))
		})
	})
	await(t, "polling resumes", func() bool { return requests.Load() > before })
}

func TestWrites(t *testing.T) {
	t.Parallel()
	writes := make(chan string, 10)
	url := serveTCP(t, func(conn net.Conn, _ byte, request []byte) []byte {
		if request[0] < writeCoil {
			return []byte{request[0] | exceptionFlag, 1}
		}
		switch writes <- hex.EncodeToString(request); request[2] {
		case 8:
			return []byte{request[0] | exceptionFlag, byte(illegalValue)}
		case 9:
			_ = conn.Close()
		}
		return request[:5]
	})
	file := mapFile(t, "name,table,address,type,scale,writable,min,max\npump,coil,3,,,true\n"+
		"setpoint,holding,1,int16,0.1,true,-5,30\nlimit,holding,2,float32,,true\nfixed,holding,4\n"+
		"rejected,holding,8,,,true\nlost,holding,9,,,true")
	r := start(t, Line{URL: url, Timeout: time.Minute, Units: []Unit{
		{Name: "on", Map: file, Writes: true}, {Name: "off", Map: file},
		{Name: "multiple", Map: file, Writes: true, WriteMultiple: true},
	}})
	for _, c := range []struct{ device, body, request, outcome string }{
		{"on", `{"pump":true}`, "050003ff00", "<nil>"},
		{"on", `{"pump":0}`, "0500030000", "<nil>"},
		{"on", ` {"setpoint": -2.3}` + "\n", "060001ffe9", "<nil>"},
		{"on", `{"limit":21.5}`, "10000200020441ac0000", "<nil>"},
		{"multiple", `{"pump":true}`, "0f000300010101", "<nil>"},
		{"multiple", `{"setpoint":1}`, "100001000102000a", "<nil>"},
		{"on", `{"rejected":1}`, "0600080001", "exception 3: illegal data value"},
		{"on", `{"lost":1}`, "0600090001", "no answer: the connection was closed; the unit may have applied"},
		{"off", `{"pump":true}`, "", "refused: writes are disabled"},
		{"on", `{"fixed":1}`, "", `refused: point "fixed" is not marked writable`},
		{"on", `{"other":1}`, "", `refused: the register map has no point "other"`},
		{"on", `{"pump":2}`, "", `refused: point "pump": 2 is not true or false`},
		{"on", `{"setpoint":30.1}`, "", `refused: point "setpoint": 30.1 is above the maximum 30`},
		{"on", `{"setpoint":21.55}`, "", `refused: point "setpoint": 21.55 cannot be written to the register: it is out`},
		{"on", `{"lost":65536}`, "", `refused: point "lost": 65536 cannot be written to the register`},
		{"on", `{"limit":1e999}`, "", `refused: point "limit": +Inf cannot be written to the register`},
		{"on", `{"setpoint":true}`, "", `refused: point "setpoint": true is not a number`},
		{"on", `{"pump":true,"pump":false}`, "", "refused: the payload must be"},
		{"on", `{"setpoint":null}`, "", "refused: the payload must be"},
		{"on", `{"setpoint":1} x`, "", "refused: the payload must be"},
	} {
		err := r.write(c.device, c.body)
		outcome, request := fmt.Sprint(err), ""
		if errors.Is(err, command.ErrRefused) {
			outcome = "refused: " + outcome
		} else if errors.Is(err, command.ErrNoAnswer) {
			outcome = "no answer: " + outcome
		}
		for len(writes) > 0 {
			request += <-writes
		}
		if request != c.request || !strings.HasPrefix(outcome, c.outcome) {
			t.Errorf("%s: sent %q with the outcome %s", c.body, request, outcome)
		}
	}
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 { // the line may be free or not
		_, err := r.handlers["on"](expired, devicemsg.Command{Payload: []byte(`{"pump":true}`)})
		if !errors.Is(err, command.ErrRefused) || len(writes) > 0 {
			t.Fatal(err)
		}
	}
}
