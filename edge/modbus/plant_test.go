package modbus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/edge/command"
)

// controller is a unit with registers. It logs each request in hexadecimal. Register 99 rejects writes.
type controller struct {
	mu        sync.Mutex
	registers map[uint16]uint16
	requests  []string
}

func (c *controller) respond(_ net.Conn, unit byte, request []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, fmt.Sprintf("%x", request))
	first, count := binary.BigEndian.Uint16(request[1:]), binary.BigEndian.Uint16(request[3:])
	switch {
	case request[0] == maskRegister && unit == 2:
		return []byte{request[0] | exceptionFlag, byte(illegalFunction)}
	case request[0] == maskRegister:
		return request
	case request[0] >= writeCoil && first == 99:
		return []byte{request[0] | exceptionFlag, byte(illegalValue)}
	case request[0] >= writeCoil:
		return request[:5]
	case table(request[0]).bits():
		return append([]byte{request[0], byte(count+7) / 8}, make([]byte, (count+7)/8)...)
	}
	response := []byte{request[0], byte(2 * count)}
	for address := first; address < first+count; address++ {
		response = binary.BigEndian.AppendUint16(response, c.registers[address])
	}
	return response
}

func (c *controller) take() (requests string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	requests, c.requests = strings.Join(c.requests, " "), nil
	return requests
}

func (c *controller) connect(t *testing.T, config Unit, csv string) (*poller, *polled) {
	config.Map, config.Writes = mapFile(t, csv), true
	u, err := newUnit(config)
	must(t, err)
	p := &poller{client: newClient(&Line{URL: serveTCP(t, c.respond), Timeout: time.Minute})}
	t.Cleanup(p.client.close)
	return p, &polled{unit: u}
}

func describe(samples []Sample, _ error) (all []string) {
	for _, s := range samples {
		all = append(all, fmt.Sprint(s.Name, " ", s.Value, " ", s.Err))
	}
	return all
}

func TestScaleFactorIsReadInTheRequestOfItsPoints(t *testing.T) {
	t.Parallel()
	c := controller{registers: map[uint16]uint16{72: 1234, 76: 0xFFFE, 83: 0xFFFB, 84: 2, 95: 7, 96: 0x8000}}
	p, u := c.connect(t, Unit{}, "Name,Table,Address,Type,Scale Factor,Interval\nA,holding,72,uint16,A_SF\n"+
		"A_SF,holding,76,sunssf\nW,holding,83,int16,W_SF\nW_SF,holding,84,sunssf\nslow,holding,72,uint16,A_SF,1h\n"+
		"Hz,holding,95,uint16,Hz_SF\nHz_SF,holding,96,sunssf")
	equal(t, describe(u.readGroups(t.Context(), p.client, u.groups[:1])),
		[]string{"A 12.34 <nil>", "W -500 <nil>", "Hz  scale factor Hz_SF: " + errNoValue.Error()})
	equal(t, c.take(), "0300480005 0300530002 03005f0002")
	equal(t, describe(u.readGroups(t.Context(), p.client, u.groups[1:])), []string{"slow 12.34 <nil>"})
	equal(t, c.take(), "0300480005")
}

func TestBitAndMultiPointWrites(t *testing.T) {
	t.Parallel()
	const file = "name,table,address,type,bit,bits,scale,states,order,writable\n" +
		"run,holding,1,,0,,,,,x\nmode,holding,1,,4,2,,0=off;2=auto,,x\nword,holding,1,,,,,,,x\n" +
		"low,holding,2,,,,,,,x\nhigh,holding,3,bcd16,,,,,,x\nfar,holding,8,uint32,17,,,,CDAB,x\n" +
		"limit,holding,20,,,,sf,,,x\nsf,holding,21,sunssf\nlocked,holding,99,,,,,,,x\n" +
		"c0,coil,0,,,,,,,x\nc1,coil,1,,,,,,,x"
	for _, w := range []struct {
		unit                    int
		body, requests, outcome string
	}{
		{1, `{"run":true}`, "160001fffe0001", "<nil>"},
		{1, `{"mode":"auto","run":false}`, "160001ffce0020", "<nil>"},
		{2, `{"run":false}`, "160001fffe0000 0300010001 060001ff0e", "<nil>"},
		{1, `{"far":true}`, "0300080002 10000800020412340003", "<nil>"},
		{1, `{"high":42,"c1":true,"low":7,"c0":false}`, "10000200020400070042 0f000000020102", "<nil>"},
		{1, `{"limit":87.5}`, "0300150001 060014036b", "<nil>"},
		{1, `{"low":1,"locked":1,"c0":true}`, "0600020001 0600630001",
			"wrote low, and then failed at locked: exception 3: illegal data value"},
		{1, `{"low":1,"limit":87.55}`, "0300150001", `refused: point "limit": 87.55 cannot be written`},
		{1, `{"low":1,"high":10000}`, "", `refused: point "high": 10000 cannot be written`},
		{1, `{"mode":1}`, "", `refused: point "mode": "1" is not one of the states ["auto" "off"]`},
		{1, `{"low":"7"}`, "", `refused: point "low": "7" is not a number`},
		{1, `{"word":1,"run":true}`, "", `refused: point "run" overlaps another point`},
		{1, `{}`, "", "refused: the payload must be"},
	} {
		c := controller{registers: map[uint16]uint16{1: 0xFF0F, 8: 0x1234, 9: 1, 21: 0xFFFF}}
		p, u := c.connect(t, Unit{ID: &w.unit}, file)
		changes, err := u.parseWrite([]byte(w.body))
		outcome := fmt.Sprint("refused: ", err)
		if err == nil {
			err = p.write(t.Context(), u, changes)
			outcome = map[bool]string{true: "refused: "}[errors.Is(err, command.ErrRefused)] + fmt.Sprint(err)
		}
		if requests := c.take(); requests != w.requests || !strings.HasPrefix(outcome, w.outcome) {
			t.Errorf("%s: sent %q with the outcome %s", w.body, requests, outcome)
		}
	}
}

func TestPollsAreAlignedToTheClock(t *testing.T) {
	p, u := new(controller).connect(t, Unit{Align: true}, "name,table,address,interval\na,input,0\nb,input,1,15m")
	at := func(clock string) time.Time {
		parsed, err := time.Parse(time.DateTime, "2026-07-01 "+clock)
		must(t, err)
		return parsed
	}
	u.groups[0].due, u.groups[1].due = at("12:07:03"), at("12:15:00")
	for _, c := range []struct {
		ended   string
		backoff time.Duration
		want    string
	}{
		{"12:07:04", 0, "12:07:10 0"},
		{"12:07:10", 0, "12:07:20 0"},
		{"12:07:45", 0, "12:07:50 2"},
		{"12:07:51", 40 * time.Second, "12:08:30 5"},
	} {
		u.backoff = c.backoff
		p.schedule(u, u.groups[:1], at(c.ended))
		equal(t, fmt.Sprint(u.due().Format(time.TimeOnly), " ", u.status.SkippedPolls), c.want)
	}
	p.schedule(u, u.groups[1:], at("12:15:02"))
	equal(t, u.groups[1].due, at("12:30:00"))
}

func TestEachPointIsPolledAtItsInterval(t *testing.T) {
	t.Parallel()
	url := serveTCP(t, func(_ net.Conn, _ byte, request []byte) []byte { return addresses(request) })
	file := mapFile(t, "name,table,address,interval\nfast,input,11,100ms\nslow,input,12\nwrong,input,13")
	r := start(t, Line{URL: url, Timeout: time.Minute, Units: []Unit{{Name: "u", Map: file, Interval: time.Hour}}})
	await(t, "three polls", func() bool { return len(r.values("u")["fast"]) >= 3 })
	equal(t, r.values("u")["slow"], []string{"12"})
	s := r.statuses()[0]
	equal(t, fmt.Sprint(s.BadPoints, s.BadReadings, " ", s.Error), "1 1 wrong: exception 2: illegal data address")
}
