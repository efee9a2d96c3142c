package meta

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func TestPropertiesValidate(t *testing.T) {
	for _, c := range []struct{ name, value, want string }{
		{"transaction.max.timeout.ms", "3600000", ""},
		{"group.streams.max.standby.replicas", "5", ""},
		{"transaction.max.timeout.ms", "1h", `transaction.max.timeout.ms: invalid value "1h": Not a number of type INT`},
		{"offsets.retention.minutes", "0", `offsets.retention.minutes: invalid value "0": Value must be at least 1`},
		{"offset.retention.minutes", "1",
			"offset.retention.minutes: unknown setting: check the spelling against " +
				"docs/reference/broker-settings.md, or remove it"},
		{"num.partitions", "1", "num.partitions: remove this property, " +
			"and set topics.partitions in the same configuration file instead"},
		{"log.retention.ms", "1", "log.retention.ms: this is a dynamic setting: remove it here and set it on the " +
			"running cluster, in the console or with kafka-configs.sh --entity-type brokers --entity-default"},
		{"log.retention.hours", "720", "log.retention.hours: remove this property, " +
			"and set log.retention.ms on the running cluster instead"},
		{"group.min.session.timeout.ms", "2000000", "group.min.session.timeout.ms (2000000) is greater than " +
			"group.max.session.timeout.ms (1800000): change one of them"},
		{"group.consumer.session.timeout.ms", "6000", "group.consumer.min.session.timeout.ms (45000) is greater than " +
			"group.consumer.session.timeout.ms (6000): change one of them"},
	} {
		if got := message(Properties{c.name: c.value}.Validate()); got != c.want {
			t.Errorf("%s=%s: got %q, want %q", c.name, c.value, got, c.want)
		}
	}
	short := Properties{"group.share.min.session.timeout.ms": "1000", "group.share.session.timeout.ms": "5000"}
	want := "group.share.heartbeat.interval.ms must be less than group.share.session.timeout.ms"
	if got := message(short.Validate()); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPropertiesDurationDoesNotOverflow(t *testing.T) {
	const name = "offsets.retention.minutes"
	if got, want := (Properties{name: "2147483647"}).Duration(name), 200*365*24*time.Hour; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPropertiesLimitGroups(t *testing.T) {
	const name = "consumer.session.timeout.ms"
	p := Properties{"group.consumer.min.session.timeout.ms": "2000", "group." + name: "10000"}
	for _, c := range []struct{ stored, effective, rejection string }{
		{"6000", "6000", ""},
		{"1000", "2000", "Invalid value 1000 for configuration " + name + ": Value must be at least 2000"},
		{"70000", "60000", "Invalid value 70000 for configuration " + name + ": Value must be no more than 60000"},
		{"5000", "5000", name + " must be greater than consumer.heartbeat.interval.ms"},
	} {
		set := map[string]string{name: c.stored}
		if got := p.GroupValue(set, name); got != c.effective {
			t.Errorf("%s takes effect as %s, want %s", c.stored, got, c.effective)
		}
		if got := message(p.CheckGroup(nil, set)); got != c.rejection {
			t.Errorf("%s: got %q, want %q", c.stored, got, c.rejection)
		}
	}
	if got := p.GroupValue(nil, name); got != "10000" {
		t.Errorf("the default is %s, want 10000", got)
	}
}

func TestEveryPropertyIsInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/broker-settings.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{}
	for _, k := range propertyKeys {
		rows[k.Name] = fmt.Sprintf("| `%s` | %s |", k.Name, k.Default)
	}
	for _, l := range groupLimits { // the ends of a range are columns
		for _, end := range []string{"min", "max"} {
			rows[l.property("")] += strings.TrimRight(" "+BrokerConfigs.Default(l.property(end)), " ") + " |"
			delete(rows, l.property(end))
		}
	}
	for _, row := range rows {
		if !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/broker-settings.md has no row %s", row)
		}
	}
}
