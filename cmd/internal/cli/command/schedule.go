package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
)

// scheduleSettings are the fields that the bridge's API accepts for a schedule.
type scheduleSettings struct {
	ID            string       `json:"id"`
	Version       int64        `json:"version"`
	Name          string       `json:"name"`
	Select        string       `json:"select"`
	Command       groupContent `json:"command"`
	Rate          int          `json:"rate,omitempty"`
	At            string       `json:"at"`
	OffsetMinutes int          `json:"offset_minutes,omitempty"`
	Days          []string     `json:"days,omitempty"`
	TimeZone      string       `json:"timezone"`
	Lat           *float64     `json:"lat,omitempty"`
	Lon           *float64     `json:"lon,omitempty"`
	Paused        bool         `json:"paused,omitempty"`
}

type schedule struct {
	scheduleSettings
	Author  string    `json:"author"`
	Next    time.Time `json:"next,omitzero"`
	Last    *group    `json:"last,omitempty"`
	Missed  int       `json:"missed,omitempty"`
	Problem string    `json:"problem,omitempty"`
}

func scheduleCommand() *cobra.Command {
	setPaused := func(paused bool) func(*cobra.Command, *cli.Bridge, *schedule) error {
		return func(c *cobra.Command, bridge *cli.Bridge, s *schedule) error {
			s.Paused = paused
			return saveSchedule(c, bridge, s.scheduleSettings)
		}
	}
	return cli.Parent("schedule", "Schedule group commands by local time, sunrise or sunset",
		scheduleAddCommand(), scheduleListCommand(),
		scheduleChange("pause", "Pause a schedule", setPaused(true)),
		scheduleChange("resume", "Resume a schedule, or become its author; this also clears its alert", setPaused(false)),
		scheduleChange("delete", "Delete a schedule", func(c *cobra.Command, bridge *cli.Bridge, s *schedule) error {
			which := map[string]any{"id": s.ID, "version": s.Version}
			if err := bridge.Post(c, "command-schedules/delete", which, &struct{}{}); err != nil {
				return err
			}
			return cli.Printf(c, which, "deleted the schedule %s", s.ID)
		}))
}

func scheduleAddCommand() *cobra.Command {
	var s selection
	c := &cobra.Command{
		Use: "add NAME SELECTOR [PAYLOAD]", Short: "Create a schedule", Args: cli.Args(cobra.RangeArgs(2, 3)),
		Long: "Create a schedule. Each run selects its devices again. A run that cannot start within --ttl is missed.",
		Example: "  sluice command schedule add 'Lights on' model=lamp ON --at sunset --offset 15m \\\n" +
			"    --lat 48.85 --lon 2.35 --timezone Europe/Paris\n" +
			"  sluice command schedule add Heating tag.use=valve 21 --at 06:30 --days mon,tue --timezone Europe/Oslo",
	}
	s.addFlags(c)
	f := c.Flags()
	id := f.String("id", "", "id to give the schedule (default: a random one)")
	at := f.String("at", "", "local time such as 18:30, sunrise or sunset (required)")
	zone := f.String("timezone", "", "time zone of --at and --days, such as Europe/Paris (required)")
	days := f.StringSlice("days", nil, "days on which it runs, such as mon,tue (default: every day)")
	offset := f.Duration("offset", 0, "time after sunrise or sunset; negative for before")
	position := map[string]*float64{
		"lat": f.Float64("lat", 0, "latitude, for sunrise and sunset"),
		"lon": f.Float64("lon", 0, "longitude, for sunrise and sunset; negative in the west"),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if *at == "" || *zone == "" {
			return cli.Usagef(c, "--at and --timezone are required")
		} else if *offset%time.Minute != 0 {
			return cli.Usagef(c, "invalid --offset %v: use whole minutes, such as 15m", *offset)
		}
		request, err := s.request(c, args[1], args[2:])
		if err != nil {
			return err
		}
		request["id"], request["name"], request["at"], request["timezone"] = *id, args[0], *at, *zone
		request["days"], request["offset_minutes"] = *days, int(offset.Minutes())
		for name, value := range position {
			if f.Changed(name) {
				request[name] = *value
			}
		}
		return saveSchedule(c, &s.Bridge, request)
	}
	return c
}

func saveSchedule(c *cobra.Command, bridge *cli.Bridge, request any) error {
	var saved schedule
	if err := bridge.Post(c, "command-schedules", request, &saved); err != nil {
		return err
	}
	return cli.Print(c, saved, func(t *cli.Table) { scheduleRows(t, saved) })
}

func readSchedules(c *cobra.Command, bridge *cli.Bridge) ([]schedule, error) {
	var list struct{ Schedules []schedule }
	err := bridge.Get(c, "command-schedules", nil, &list)
	return list.Schedules, err
}

func scheduleListCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{Use: "list", Short: "List schedules with their next and last runs", Args: cli.Args(cobra.NoArgs)}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		all, err := readSchedules(c, &bridge)
		if err != nil {
			return err
		}
		return cli.Print(c, all, func(t *cli.Table) { scheduleRows(t, all...) })
	}
	return c
}

func scheduleRows(t *cli.Table, all ...schedule) {
	t.Row("ID", "NAME", "SELECTOR", "PAYLOAD", "AT", "NEXT", "LAST", "PROBLEM")
	for _, s := range all {
		at, next, last := s.At, "", ""
		if s.OffsetMinutes != 0 {
			at += fmt.Sprintf("%+dm", s.OffsetMinutes)
		}
		if s.Paused {
			next = "paused"
		} else if !s.Next.IsZero() {
			next = s.Next.Format(time.RFC3339)
		}
		if s.Last != nil {
			last = moment(s.Last.Start) + " " + cmp.Or(countsText(s.Last.Counts), s.Last.State)
		}
		if s.Missed > 0 {
			s.Problem = cmp.Or(s.Problem, fmt.Sprintf("missed runs: %d", s.Missed))
		}
		at = strings.TrimSpace(at + " " + s.TimeZone + " " + strings.Join(s.Days, ","))
		t.Row(s.ID, s.Name, s.Select, s.Command.String(), at, next, last, s.Problem)
	}
}

func scheduleChange(verb, short string, do func(*cobra.Command, *cli.Bridge, *schedule) error) *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{Use: verb + " ID", Short: short, Args: cli.Args(cobra.ExactArgs(1))}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		all, err := readSchedules(c, &bridge)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(s schedule) bool { return s.ID == args[0] })
		if i < 0 {
			return fmt.Errorf("no schedule has the id %q: `sluice command schedule list` lists them", args[0])
		}
		return do(c, &bridge, &all[i])
	}
	return c
}
