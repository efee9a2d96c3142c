package command

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/devicemsg"
	"sluice/core/hint"
	"sluice/core/wait"
)

// rolloutSettings and rollout are as the bridge's API has them.
type rolloutSettings struct {
	Artifact  string    `json:"artifact"`
	Select    string    `json:"select"`
	Profile   string    `json:"profile,omitempty"`
	Target    string    `json:"target,omitempty"`
	Stages    []float64 `json:"stages"`
	Soak      int64     `json:"soak_seconds"`
	Threshold float64   `json:"threshold_percent"`
}

type rollout struct {
	ID string `json:"id"`
	rolloutSettings
	Author   string           `json:"author"`
	Created  time.Time        `json:"created"`
	State    string           `json:"state"`
	Reason   string           `json:"reason,omitempty"`
	Stage    int              `json:"stage"`
	Devices  int              `json:"devices"`
	Counts   map[string]int   `json:"counts"`
	Progress []map[string]int `json:"progress"`

	Results []rolloutResult `json:"results,omitempty"`
}

type rolloutResult struct {
	Device  string `json:"device,omitempty"`
	Name    string `json:"name"`
	Gateway string `json:"gateway,omitempty"`
	Stage   int    `json:"stage"`
	State   string `json:"state"`
	Reason  string `json:"reason,omitempty"`
}

type rolloutPage struct {
	Rollout rollout
	Results []rolloutResult
	Total   int
	Problem string
}

func (r *rollout) stage() string { return fmt.Sprintf("%d of %d", r.Stage, len(r.Progress)) }

func rolloutReason(reason string) string {
	return cmp.Or(strings.Replace(skipReasons[reason], "--topic", "--target", 1), reason)
}

// RolloutCommand returns `sluice rollout`.
func RolloutCommand() *cobra.Command {
	return cli.Parent("rollout", "Update firmware or gateways in stages, through the bridge",
		rolloutStartCommand(), rolloutListCommand(), rolloutShowCommand(),
		rolloutControlCommand("pause", "Pause a rollout, and cancel the installations that have not started"),
		rolloutControlCommand("resume", "Resume a paused rollout, or a stopped one despite its failures"),
		rolloutControlCommand("retry", "Resume a rollout, and try its failed and skipped devices again"),
		rolloutControlCommand("advance", "Begin the next stage without waiting for the current one"),
		rolloutControlCommand("abort", "End a rollout, and cancel the installations that have not started"))
}

const rolloutWaitUsage = "wait until it ends, stops or is paused, and exit with code 1 unless it succeeded everywhere"

func rolloutStartCommand() *cobra.Command {
	var bridge cli.Bridge
	var request struct {
		ID string `json:"id"`
		rolloutSettings
		Devices int `json:"devices"`
	}
	c := &cobra.Command{
		Use: "start ARTIFACT SELECTOR", Short: "Install an artifact on the devices or gateways that match a selector",
		Long: "Install an artifact in stages, after you have confirmed the number of devices.\n" +
			"If the artifact is a gateway's program, the selector matches the names of gateways.",
		Args: cli.Args(cobra.ExactArgs(2)),
		Example: "  sluice rollout start plug@14.3.0 model=plug --firmware-profile tasmota --soak 6h\n" +
			"  sluice rollout start sluice-edge@0.2.0 'pump-*' --stages 10,100 --wait",
	}
	bridge.AddFlags(c)
	f, s := c.Flags(), &request.rolloutSettings
	f.StringVar(&s.Profile, "firmware-profile", "",
		"for firmware: standard (the default), tasmota, shelly, zigbee2mqtt or hawkbit")
	f.StringVar(&s.Target, "target", "",
		"each device's MQTT topic, such as zigbee2mqtt/{device} (default: its connection)")
	f.Float64SliceVar(&s.Stages, "stages", nil, "percentages that the stages reach (default 1,10,100)")
	soak := f.Duration("soak", time.Hour, "time after its installation at which a device must still send readings")
	f.Float64Var(&s.Threshold, "threshold", 5, "stop if more than this percentage of a stage fails")
	f.IntVar(&request.Devices, "devices", 0,
		"confirm that exactly this many devices or gateways match (default: ask on the terminal)")
	f.StringVar(&request.ID, "id", "", "id to give the rollout; if you retry with the same id, it starts only once")
	await := f.BoolP("wait", "w", false, rolloutWaitUsage)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		s.Artifact, s.Select, s.Soak = args[0], args[1], int64(soak.Seconds())
		if !f.Changed("devices") {
			if request.Devices, err = confirmRollout(c, &bridge, s); err != nil {
				return err
			}
		}
		request.ID = cmp.Or(request.ID, devicemsg.NewID())
		var r rollout
		if err := bridge.Post(c, "rollouts", request, &r); err != nil && isTemporary(err) {
			return hint.With(err, "it may have started: repeat the command with --id "+request.ID)
		} else if err != nil {
			return err
		}
		if !*await {
			return printRollout(c, &r)
		}
		return showRollout(c, &bridge, r.ID, "failed", true)
	}
	return c
}

func confirmRollout(c *cobra.Command, bridge *cli.Bridge, s *rolloutSettings) (int, error) {
	var preview struct {
		Devices, Offline, Current, Unsuited int
		Stages                              []int
		Skipped                             map[string]int
		Names                               []string
	}
	if err := bridge.Post(c, "rollouts/preview", s, &preview); err != nil {
		return 0, err
	}
	c.PrintErrf("%d match, in stages of %s, beginning with %s\n", preview.Devices,
		strings.ReplaceAll(strings.Trim(fmt.Sprint(preview.Stages), "[]"), " ", ", "),
		cli.Visible([]byte(strings.Join(preview.Names, ", "))))
	if preview.Current > 0 {
		c.PrintErrf("%d more already have this version\n", preview.Current)
	}
	if preview.Unsuited > 0 {
		c.PrintErrf("%d more are left out: their platform is unknown, or has no artifact\n", preview.Unsuited)
	}
	if preview.Offline > 0 {
		c.PrintErrf("%d are not online; they come last, and are updated when they return\n", preview.Offline)
	}
	for _, reason := range slices.Sorted(maps.Keys(preview.Skipped)) {
		c.PrintErrf("%d cannot be addressed: %s\n", preview.Skipped[reason], rolloutReason(reason))
	}
	return preview.Devices, confirmNumber(c, preview.Devices)
}

func rolloutShowCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "show ID", Short: "Show a rollout with the state of each device", Args: cli.Args(cobra.ExactArgs(1)),
	}
	bridge.AddFlags(c)
	state := c.Flags().String("state", "", "list only the devices in this state, such as failed or waiting")
	await := c.Flags().BoolP("wait", "w", false, rolloutWaitUsage)
	c.RunE = func(c *cobra.Command, args []string) error { return showRollout(c, &bridge, args[0], *state, *await) }
	return c
}

func showRollout(c *cobra.Command, bridge *cli.Bridge, id, state string, await bool) error {
	if await {
		if err := awaitRollout(c, bridge, url.Values{"id": {id}, "state": {state}, "limit": {"1"}}); err != nil {
			return err
		}
	}
	var results []rolloutResult
	var page rolloutPage
	for more := true; more; more = len(page.Results) > 0 && len(results) < page.Total {
		page = rolloutPage{}
		query := url.Values{"id": {id}, "state": {state}, "offset": {strconv.Itoa(len(results))}}
		if err := bridge.Get(c, "rollouts/results", query, &page); err != nil {
			return err
		}
		results = append(results, page.Results...)
	}
	r := &page.Rollout
	if r.Results = results; page.Problem != "" {
		c.PrintErrln("note:", page.Problem)
	}
	if err := printRollout(c, r); err != nil || !await || r.Counts["succeeded"] == r.Devices {
		return err
	}
	return fmt.Errorf("the rollout is %s, and has succeeded on %d of %d", r.State, r.Counts["succeeded"], r.Devices)
}

func awaitRollout(c *cobra.Command, bridge *cli.Bridge, query url.Values) error {
	for responded, shown := time.Now(), ""; ; {
		var page rolloutPage
		switch err, r := bridge.Get(c, "rollouts/results", query, &page), &page.Rollout; {
		case err == nil && r.State != "running":
			return nil
		case err == nil:
			line := strings.TrimSuffix(
				fmt.Sprintf("%s: stage %s: %s; %s", r.ID, r.stage(), countsText(r.Counts), page.Problem), "; ")
			if responded = time.Now(); line != shown {
				shown = line
				c.PrintErrln(line)
			}
		case !isTemporary(err) || time.Since(responded) > groupOutageMax:
			return err
		}
		if !wait.Sleep(c.Context(), groupPollInterval) {
			return hint.With(c.Context().Err(), "the rollout continues: use `sluice rollout pause "+query.Get("id")+"`")
		}
	}
}

func printRollout(c *cobra.Command, r *rollout) error {
	return cli.Print(c, r, func(t *cli.Table) {
		for _, row := range [][2]string{
			{"Id", r.ID}, {"Artifact", r.Artifact}, {"Selector", r.Select}, {"Profile", r.Profile}, {"Target", r.Target},
			{"Soak time", (time.Duration(r.Soak) * time.Second).String()}, {"Threshold", fmt.Sprint(r.Threshold, "%")},
			{"Author", r.Author}, {"Start", moment(r.Created)}, {"State", r.State}, {"Reason", r.Reason},
			{"Stage", r.stage()},
		} {
			if row[1] != "" {
				t.Row(row[:]...)
			}
		}
		for n, counts := range r.Progress {
			t.Row(fmt.Sprint("Stage ", n+1), countsText(counts))
		}
		if len(r.Results) > 0 {
			t.Row()
			t.Row("NAME", "GATEWAY", "STAGE", "STATE", "REASON")
		}
		for _, one := range r.Results {
			t.Values(one.Name, one.Gateway, one.Stage, one.State, rolloutReason(one.Reason))
		}
	})
}

func rolloutListCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{Use: "list", Short: "List rollouts, newest first", Args: cli.Args(cobra.NoArgs)}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		var list struct {
			Rollouts []rollout
			Problem  string
		}
		if err := bridge.Get(c, "rollouts", nil, &list); err != nil {
			return err
		}
		if list.Problem != "" {
			c.PrintErrln("note:", list.Problem)
		}
		return cli.Print(c, list.Rollouts, func(t *cli.Table) {
			t.Row("ID", "START", "ARTIFACT", "SELECTOR", "STATE", "STAGE", "RESULTS")
			for _, r := range list.Rollouts {
				t.Row(r.ID, moment(r.Created), r.Artifact, r.Select, r.State, r.stage(), countsText(r.Counts))
			}
		})
	}
	return c
}

func rolloutControlCommand(action, summary string) *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{Use: action + " ID", Short: summary, Args: cli.Args(cobra.ExactArgs(1))}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		var page rolloutPage
		if err := bridge.Get(c, "rollouts/results", url.Values{"id": args, "limit": {"1"}}, &page); err != nil {
			return err
		}
		var r rollout
		request := map[string]any{"id": args[0], "action": action, "stage": page.Rollout.Stage}
		if err := bridge.Post(c, "rollouts/control", request, &r); err != nil {
			return err
		}
		return printRollout(c, &r)
	}
	return c
}
