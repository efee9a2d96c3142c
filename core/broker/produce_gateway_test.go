package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice/core/acl"
	"sluice/core/kafka/kcode"
	"sluice/core/payload"
	"sluice/core/record"
	"sluice/core/systopic"
)

// readingsOf returns a batch with one record for each list of gateway names.
func readingsOf(codec record.Codec, records ...[]string) record.Batch {
	b := record.NewBuilder(record.BuilderOptions{Codec: codec})
	for i, names := range records {
		topic := fmt.Appendf(nil, "plant/%d/climate", i%200)
		headers := []record.Header{
			{Key: "mqtt.client", Value: fmt.Appendf(nil, "sensor-%d", i%200)}, {Key: "mqtt.topic", Value: topic},
			{Key: "mqtt.qos", Value: []byte("1")}, {Key: "gateway.time", Value: fmt.Append(nil, 1800000000000+i)},
		}
		for _, name := range names {
			headers = append(headers, record.Header{Key: payload.HeaderGateway, Value: []byte(name)})
		}
		b.Add(1, topic, fmt.Appendf(nil, `{"temperature":%d.%d,"humidity":%d}`, 15+i%11, i*7%100, i*13%97), headers)
	}
	return b.Build(nil)
}

func reportOf(key, value string) record.Batch {
	b := record.NewBuilder(record.BuilderOptions{Codec: record.Gzip})
	if value == "" {
		b.Add(1, []byte(key), nil, nil)
	} else {
		b.Add(1, []byte(key), []byte(value), nil)
	}
	return b.Build(nil)
}

func TestGatewayCheckOfReadings(t *testing.T) {
	for codec := record.None; codec <= record.Zstd; codec++ {
		batch := readingsOf(codec, []string{"depot"}, []string{"pump"}, nil, []string{"depot", "pump", "mill"},
			[]string{"depot2"}, []string{""})
		check := gatewayCheck{name: "depot"}
		if err := check.batches("mqtt", slices.Concat(batch, batch)); err != nil {
			t.Fatal(err)
		}
		var got []int32
		for _, r := range check.bad {
			got = append(got, r.Index)
		}
		if want := []int32{1, 3, 4, 7, 9, 10}; !slices.Equal(got, want) || check.other != "pump" {
			t.Errorf("%v: rejects %v in the name of %q, want %v", codec, got, check.other, want)
		}
	}
}

func TestGatewayCheckOfReports(t *testing.T) {
	for _, c := range []struct {
		topic, key, value string
		accepted          bool
	}{
		{systopic.Presence, "depot", `{"gateway":"depot"}`, true},
		{systopic.Presence, "depot/a/b", `{"gateway":"depot","device":"a/b"}`, true},
		{systopic.Presence, "depot/lamp", "", true},
		{systopic.Presence, "pump/lamp", "", false},
		{systopic.Shadows, "depot/lamp", `{"gateway":"depot"}`, true},
		{systopic.Shadows, "pump/lamp", `{"gateway":"pump"}`, false},
		{systopic.Presence, "pump/lamp", `{"gateway":"depot"}`, false},
		{systopic.Presence, "depot2/lamp", `{"gateway":"depot"}`, false},
		{systopic.Presence, "depot/lamp", `{"gateway":"pump"}`, false},
		{systopic.CommandStates, "c1", `{"id":"c1","gateway":"depot"}`, true},
		{systopic.CommandStates, "c1", `{"id":"c1","gateway":"pump"}`, false},
		{systopic.CommandStates, "c1", `{"gateway":"depot","GATEW\u0041Y":"pump"}`, false},
		{systopic.CommandStates, "c1", `{"id":"c1"}`, false},
		{systopic.CommandStates, "c1", `{"gateway":"depot"`, false},
		{systopic.Gateways, "depot/0a1b2c3d", `{"name":"depot"}`, true},
		{systopic.Gateways, "depot/0a1b2c3d", `{"name":"pump"}`, false},
		{systopic.Gateways, "pump/0a1b2c3d", "", false},
	} {
		check := gatewayCheck{name: "depot"}
		if err := check.batches(c.topic, reportOf(c.key, c.value)); err != nil || (check.rejected == 0) != c.accepted {
			t.Errorf("%+v: %d rejected, %v", c, check.rejected, err)
		}
	}
}

func TestGatewaysWriteOnlyInTheirOwnName(t *testing.T) {
	for _, verify := range []bool{true, false} {
		simulated(t, func(t *testing.T) {
			c := startLogins(t, 1, func(n *testNode) {
				n.rights.Roles = map[string]acl.Role{acl.RoleGateway: {Users: []string{"User:gateway/*"}}}
				n.rights.VerifyGatewayNames = verify
			})
			conns := map[string]*rawConn{}
			for _, user := range []string{"gateway/depot", "gateway/pump", "importer"} {
				setPassword(t, c.admin(), user, "x")
				conns[user] = dialRaw(t, c.nodes[0].outside)
				if r := rawLogin(conns[user], user, "x"); r.ErrorCode != 0 {
					t.Fatalf("%+v", r)
				}
			}
			for _, topic := range []string{"mqtt", systopic.DeadLetter, systopic.DeadLetterOf("depot")} {
				c.create(topic, 1, nil)
				for user, conn := range conns {
					batch := readingsOf(record.Gzip, nil, []string{"pump"})
					r := conn.produce(produceRequest(9, topic, [16]byte{}, 0, batch))
					if !verify || user != "gateway/depot" || topic != "mqtt" {
						if r.ErrorCode != kcode.None {
							t.Errorf("%s writes to %s: %+v", user, topic, r)
						}
					} else if r.ErrorCode != kcode.InvalidRecord || len(r.ErrorRecords) != 1 ||
						r.ErrorRecords[0].RelativeOffset != 1 || r.ErrorRecords[0].ErrorMessage != nil ||
						!strings.Contains(*r.ErrorMessage, `only in the name of gateway "depot", not "pump"`) {
						t.Errorf("depot writes in the name of pump: %+v", r)
					}
				}
			}
		})
	}
}

func honestReadings(codec record.Codec, records int) record.Batch {
	return readingsOf(codec, slices.Repeat([][]string{{"depot"}}, records)...)
}

func TestGatewayCheckDoesNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector empties sync.Pool at random")
	}
	for _, codec := range []record.Codec{record.None, record.Gzip, record.Snappy, record.Zstd} {
		batch := honestReadings(codec, 100)
		allocations := testing.AllocsPerRun(20, func() {
			check := gatewayCheck{name: "depot"}
			if err := check.batches("mqtt", batch); err != nil || check.rejected > 0 {
				t.Fatal(err, check.rejected)
			}
		})
		if allocations > 0 {
			t.Errorf("%v: %v allocations for each batch", codec, allocations)
		}
	}
}

// BenchmarkGatewayCheck measures the check of readings with the headers that a gateway adds by default.
func BenchmarkGatewayCheck(b *testing.B) {
	const records = 1000
	for codec := record.None; codec <= record.Zstd; codec++ {
		b.Run(codec.String(), func(b *testing.B) {
			batch := honestReadings(codec, records)
			b.ReportAllocs()
			for b.Loop() {
				check := gatewayCheck{name: "depot"}
				if err := check.batches("mqtt", batch); err != nil || check.rejected > 0 {
					b.Fatal(err, check.rejected)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*records), "ns/record")
		})
	}
}
