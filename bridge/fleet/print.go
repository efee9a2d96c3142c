package fleet

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
)

// Print writes the report for a person.
func (r *Report) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	line := func(name, format string, args ...any) {
		fmt.Fprintf(t, "%s\t%s\n", name, Plain(fmt.Sprintf(format, args...)))
	}
	if r.Servers != nil && r.Servers.FromStandby {
		line("gateway", "%s (this server is a standby)", r.Name)
		line("version", "%s, up %s", r.Version, Duration(r.Uptime))
		line("servers", "%s", r.Servers)
		line("alarms", "%s", cmp.Or(strings.Join(r.Alarms, "; "), "none"))
		return t.Flush()
	}
	line("gateway", "%s", r.Key())
	line("version", "%s, up %s", r.Version, Duration(r.Uptime))
	if r.Platform != "" {
		line("platform", "%s", r.Platform)
	}
	if r.Servers != nil {
		line("servers", "%s", r.Servers)
	}
	line("backlog", "%s", r.Backlog)
	alarms := r.Alarms
	if len(alarms) == 0 {
		alarms = []string{"none"}
	}
	for i, a := range alarms {
		line([]string{"alarms", ""}[min(i, 1)], "%s", a)
	}
	if r.LinkError != "" {
		line("link", "%s", r.LinkError)
	}
	line("refused devices", "%d since the gateway started", r.Refused)
	if r.LastRefused != "" {
		line("", "last: %s", r.LastRefused)
	}
	line("dead letters", "%d since the gateway started", r.DeadLetters)
	line("clock", "%s", r.Clock)
	line("disk", "%s", r.Disk)
	if r.Certificate != nil {
		line("certificate", "expires at %s", r.Certificate.Expires.UTC().Format(time.RFC3339))
	}
	if r.Configuration != nil {
		line("configuration", "%s", r.Configuration)
	}
	return t.Flush()
}

func (b Backlog) String() string {
	if b.Records == 0 {
		return "none"
	}
	text := fmt.Sprintf("%d records, %s, the oldest %s old", b.Records, Bytes(b.Bytes), Duration(b.Age))
	if b.Drain != nil {
		text += ", expected to drain in about " + Duration(*b.Drain)
	}
	return text
}

func (c Clock) String() string {
	text := "not synchronised"
	if c.Synchronised {
		text = "synchronised"
	}
	if c.Offset == nil {
		return text
	}
	if *c.Offset == 0 {
		return text + ", same as the core"
	}
	d := (time.Duration(*c.Offset) * time.Millisecond).Abs()
	if *c.Offset < 0 {
		return text + ", " + d.String() + " behind the core"
	}
	return text + ", " + d.String() + " ahead of the core"
}

func (d Disk) String() string { return Bytes(d.Free) + " of " + Bytes(d.Total) + " free" }

func (c *Configuration) String() string {
	text := "local file only"
	if c.Revision != 0 {
		text = fmt.Sprintf("remote revision %d", c.Revision)
	}
	if c.Trial != 0 {
		text += fmt.Sprintf(", trying revision %d", c.Trial)
	}
	if c.Outcome != "" && c.Reason != "" {
		text += fmt.Sprintf("; revision %d was %s: %s", c.Last, c.Outcome, c.Reason)
	}
	return text
}

// Plain replaces what could move a terminal's cursor: reports come from elsewhere.
func Plain(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, text)
}

// Bytes writes a size for a person.
func Bytes(n int64) string {
	const units = "kMGTPE"
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}
	value, unit := float64(n)/1000, 0
	for ; value >= 999.5 && unit < len(units)-1; unit++ {
		value /= 1000
	}
	if value < 9.95 {
		return fmt.Sprintf("%.1f %cB", value, units[unit])
	}
	return fmt.Sprintf("%.0f %cB", value, units[unit])
}

// Duration writes seconds for a person, in its two largest units.
func Duration(seconds int64) string {
	units := []struct {
		name string
		size int64
	}{{"d", 86400}, {"h", 3600}, {"m", 60}, {"s", 1}}
	for i, u := range units {
		if seconds < u.size {
			continue
		}
		text := fmt.Sprintf("%d%s", seconds/u.size, u.name)
		if i+1 < len(units) && seconds%u.size >= units[i+1].size {
			text += fmt.Sprintf("%d%s", seconds%u.size/units[i+1].size, units[i+1].name)
		}
		return text
	}
	return "0s"
}
