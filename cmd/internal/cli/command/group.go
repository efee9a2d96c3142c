package command

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/devicemsg"
	"sluice/core/hint"
	"sluice/core/wait"
)

const (
	// groupPollInterval is how often --wait reads the results.
	groupPollInterval = time.Second
	// groupOutageMax lets --wait outlast a restart of the bridge.
	groupOutageMax = 2 * time.Minute
)

// groupContent is the command of a group, as the bridge's API has it.
type groupContent struct {
	Payload       json.RawMessage `json:"payload,omitempty"`
	PayloadBase64 string          `json:"payload_base64,omitempty"`
	ContentType   string          `json:"content_type,omitempty"`
	Topic         string          `json:"topic,omitempty"`
	ResponseTopic string          `json:"response_topic,omitempty"`
	Reply         *bool           `json:"reply,omitempty"`
	TTL           json.RawMessage `json:"ttl,omitempty"`
	Timeout       json.RawMessage `json:"timeout,omitempty"`
}

func (g *groupContent) String() string {
	var text string
	if _ = json.Unmarshal(g.Payload, &text); g.PayloadBase64 != "" { // the bridge returns a string
		return "base64:" + g.PayloadBase64
	}
	return content(text, nil)
}

// group is a group command, as the bridge's API has it.
type group struct {
	ID          string         `json:"id"`
	Select      string         `json:"select"`
	Command     groupContent   `json:"command"`
	Author      string         `json:"author"`
	Schedule    string         `json:"schedule,omitempty"`
	State       string         `json:"state"`
	Start       time.Time      `json:"start"`
	Expires     time.Time      `json:"expires"`
	Devices     int            `json:"devices"`
	OK          int            `json:"ok"`
	Open        int            `json:"open"`
	Counts      map[string]int `json:"counts,omitempty"`
	CancelledBy string         `json:"cancelled_by,omitempty"`
	Problem     string         `json:"problem,omitempty"`

	Results []groupResult `json:"results,omitempty"`
}

type groupResult struct {
	Device   string `json:"device"`
	Name     string `json:"name"`
	Place    string `json:"place,omitempty"`
	Gateway  string `json:"gateway,omitempty"`
	State    string `json:"state"`
	Final    bool   `json:"final"`
	OK       bool   `json:"ok"`
	Reason   string `json:"reason,omitempty"`
	Response string `json:"response,omitempty"`
}

// skipReasons explain why a device gets no command.
var skipReasons = map[string]string{
	"unreported": "no gateway reports its connection",
	"disabled":   "its gateway does not accept commands",
	"ambiguous":  "several connections or gateways could be meant",
	"unordered":  "an older command at another gateway could still reach it",
	"hub":        "it is behind a hub, which needs a --topic with {device}",
	"scope":      "its connection also carries devices that your role does not cover",
	"denied":     "the bridge may not write to its gateway's topic",
	"name":       "its name is not valid in an MQTT topic",
	"gone":       "it was retired or merged, or has left the scope",
}

// SkipReason explains the code of a reason why a device gets no command. It returns any other text unchanged.
func SkipReason(code string) string { return cmp.Or(skipReasons[code], code) }

func countsText(counts map[string]int) string {
	var parts []string
	for _, state := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprint(counts[state], " ", state))
	}
	return strings.Join(parts, ", ")
}

func groupCommand() *cobra.Command {
	return cli.Parent("group", "Send one command to many devices through the bridge, and follow the results",
		groupSendCommand(), groupListCommand(), groupShowCommand(),
		groupChangeCommand("cancel", "Stop a group command, and cancel its undelivered commands"),
		groupChangeCommand("resume", "Continue a group command that a restore has paused"))
}

// selection has the flags that group commands and schedules share.
type selection struct {
	cli.Bridge
	command  admin.NewCommand
	complete func(payload []string) error
	devices  int
	rate     int
}

func (s *selection) addFlags(c *cobra.Command) {
	s.AddFlags(c)
	s.complete = addContentFlags(c, &s.command, "15m")
	c.Flags().IntVar(&s.devices, "devices", 0,
		"confirm that the selector matches exactly this many devices (default: ask on the terminal)")
	c.Flags().IntVar(&s.rate, "rate", 0, "commands per second (default 500)")
}

// request returns the shared fields of a request, once the number of devices is confirmed.
func (s *selection) request(c *cobra.Command, selector string, payload []string) (map[string]any, error) {
	if err := s.complete(payload); err != nil {
		return nil, err
	}
	n := &s.command
	if !c.Flags().Changed("devices") {
		if err := s.confirm(c, selector); err != nil {
			return nil, err
		}
	}
	return map[string]any{"select": selector, "devices": s.devices, "rate": s.rate, "command": groupContent{
		n.Payload, n.PayloadBase64, n.ContentType, n.Topic, n.ResponseTopic, n.Reply, n.TTL, n.Timeout,
	}}, nil
}

func (s *selection) confirm(c *cobra.Command, selector string) error {
	var preview struct {
		Devices, Offline int
		Skipped          map[string]int
		Names            []string
		Problem          string
	}
	query := url.Values{"select": {selector}, "topic": {s.command.Topic}}
	if err := s.Get(c, "command-groups/preview", query, &preview); err != nil {
		return err
	} else if preview.Problem != "" {
		return errors.New(preview.Problem)
	}
	if s.devices = preview.Devices; len(preview.Names) < s.devices {
		preview.Names = append(preview.Names, "…")
	}
	c.PrintErrf("%d devices match: %s\n", s.devices, cli.Visible([]byte(strings.Join(preview.Names, ", "))))
	if preview.Offline > 0 {
		c.PrintErrf("%d are not online; their commands wait until they expire\n", preview.Offline)
	}
	for _, reason := range slices.Sorted(maps.Keys(preview.Skipped)) {
		c.PrintErrf("%d will be skipped: %s\n", preview.Skipped[reason], SkipReason(reason))
	}
	return confirmNumber(c, s.devices)
}

func confirmNumber(c *cobra.Command, devices int) error {
	if in, ok := c.InOrStdin().(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
		return cli.Usagef(c, "nothing was sent: confirm the number with --devices %d", devices)
	}
	c.PrintErr("To confirm, type the number of devices: ")
	line, _ := bufio.NewReader(c.InOrStdin()).ReadString('\n') // the end of the input confirms nothing
	if strings.TrimSpace(line) != strconv.Itoa(devices) {
		return errors.New("the number was not confirmed, so nothing was sent")
	}
	return nil
}

const groupWaitUsage = "wait for all results, and exit with code 1 unless the command succeeded on every device"

func groupSendCommand() *cobra.Command {
	var s selection
	c := &cobra.Command{
		Use: "send SELECTOR [PAYLOAD]", Short: "Send a command to all devices that match a selector",
		Long: "Send a command to all devices that match a selector, after you have confirmed their number.\n" +
			"In --topic and --response-topic, {device} stands for a device's name, {rest} for that name without\n" +
			"its first level, and {client} for its client id.",
		Args: cli.Args(cobra.RangeArgs(1, 2)),
		Example: `  sluice command group send 'place=north/main-street' '{"on":true}' --wait` + "\n" +
			"  sluice command group send 'model=plug' ON --topic 'cmnd/{device}/POWER' --devices 40",
	}
	s.addFlags(c)
	id := c.Flags().String("id", "", "id to give the group command; if you retry with the same id, it is sent only once")
	await := c.Flags().BoolP("wait", "w", false, groupWaitUsage)
	c.RunE = func(c *cobra.Command, args []string) error {
		request, err := s.request(c, args[0], args[1:])
		if err != nil {
			return err
		}
		*id = cmp.Or(*id, devicemsg.NewID())
		request["id"] = *id
		var g group
		if err := s.Post(c, "command-groups", request, &g); err != nil && isTemporary(err) {
			return hint.With(err, "it may have started: repeat the command with --id "+*id)
		} else if err != nil {
			return err
		}
		if !*await {
			return printGroup(c, &g)
		}
		c.PrintErrf("%s: started for %d devices\n", g.ID, g.Devices)
		return showGroup(c, &s.Bridge, url.Values{"id": {g.ID}}, true, func(r groupResult) bool { return !r.OK })
	}
	return c
}

func isTemporary(err error) bool {
	refusal, refused := errors.AsType[cli.BridgeError](err)
	return !cli.IsUsage(err) && (!refused || refusal.Status >= http.StatusInternalServerError)
}

func groupShowCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "show ID", Short: "Show a group command with the result for each device",
		Args: cli.Args(cobra.ExactArgs(1)),
	}
	bridge.AddFlags(c)
	state := c.Flags().String("state", "", "list only the devices in this state, such as failed or skipped")
	await := c.Flags().BoolP("wait", "w", false, groupWaitUsage)
	c.RunE = func(c *cobra.Command, args []string) error {
		states := append([]string{"pending", "skipped"}, admin.CommandStates...)
		if *state != "" && !slices.Contains(states, *state) {
			return cli.Usagef(c, "invalid --state %q: use one of %s", *state, strings.Join(states, ", "))
		}
		query := url.Values{"id": args, "state": {*state}}
		return showGroup(c, &bridge, query, *await, func(groupResult) bool { return true })
	}
	return c
}

type resultPage struct {
	Group   group
	Results []groupResult
	Total   int
}

func showGroup(c *cobra.Command, bridge *cli.Bridge, query url.Values, await bool, list func(groupResult) bool) error {
	if await {
		if err := awaitGroup(c, bridge, query.Get("id")); err != nil {
			return err
		}
	}
	var g group
	var results []groupResult
	for read, total := 0, 1; read < total; {
		var page resultPage
		query.Set("offset", strconv.Itoa(read))
		if err := bridge.Get(c, "command-groups/results", query, &page); err != nil {
			return err
		}
		g, read, total = page.Group, read+max(1, len(page.Results)), page.Total
		results = append(results, slices.DeleteFunc(page.Results, func(r groupResult) bool { return !list(r) })...)
	}
	g.Results = results
	if err := printGroup(c, &g); err != nil || !await || g.OK == g.Devices && g.Problem == "" {
		return err
	}
	return fmt.Errorf("the command succeeded on %d of %d devices", g.OK, g.Devices)
}

func awaitGroup(c *cobra.Command, bridge *cli.Bridge, id string) error {
	for responded, shown := time.Now(), ""; ; {
		var page resultPage
		switch err := bridge.Get(c, "command-groups/results", url.Values{"id": {id}, "limit": {"1"}}, &page); {
		case err == nil && page.Group.Open == 0:
			return nil
		case err == nil:
			if responded = time.Now(); countsText(page.Group.Counts) != shown {
				shown = countsText(page.Group.Counts)
				c.PrintErrf("%s: %s\n", id, shown)
			}
		case !isTemporary(err) || time.Since(responded) > groupOutageMax:
			return err
		}
		if !wait.Sleep(c.Context(), groupPollInterval) {
			return hint.With(c.Context().Err(), "the group command continues: use `sluice command group cancel "+id+"`")
		}
	}
}

func printGroup(c *cobra.Command, g *group) error {
	return cli.Print(c, g, func(t *cli.Table) {
		for _, row := range [][2]string{
			{"Id", g.ID}, {"Selector", g.Select}, {"Payload", g.Command.String()}, {"Topic", g.Command.Topic},
			{"Author", g.Author}, {"Schedule", g.Schedule}, {"Start", moment(g.Start)}, {"Expires", moment(g.Expires)},
			{"State", g.State}, {"Cancelled by", g.CancelledBy}, {"Problem", g.Problem},
			{"Devices", strconv.Itoa(g.Devices)}, {"Results", countsText(g.Counts)},
		} {
			if row[1] != "" {
				t.Row(row[:]...)
			}
		}
		if len(g.Results) > 0 {
			t.Row()
			t.Row("DEVICE", "PLACE", "GATEWAY", "STATE", "REASON", "RESPONSE")
		}
		for _, r := range g.Results {
			reason := SkipReason(r.Reason)
			t.Row(r.Name, r.Place, r.Gateway, r.State, content(reason, nil), content(r.Response, nil))
		}
	})
}

func groupListCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "list", Short: "List group commands and the runs of schedules, newest first", Args: cli.Args(cobra.NoArgs),
	}
	bridge.AddFlags(c)
	schedule := c.Flags().String("schedule", "", "list only the runs of the schedule with this id")
	c.RunE = func(c *cobra.Command, _ []string) error {
		var list struct {
			Groups  []group
			Total   int
			Problem string
		}
		if err := bridge.Get(c, "command-groups", url.Values{"schedule": {*schedule}}, &list); err != nil {
			return err
		}
		if list.Problem != "" {
			c.PrintErrln("note:", list.Problem)
		}
		if list.Total > len(list.Groups) {
			c.PrintErrf("note: listed the newest %d of %d\n", len(list.Groups), list.Total)
		}
		return cli.Print(c, list.Groups, func(t *cli.Table) {
			t.Row("ID", "START", "SELECTOR", "STATE", "DEVICES", "RESULTS", "AUTHOR")
			for _, g := range list.Groups {
				t.Values(g.ID, moment(g.Start), g.Select, g.State, g.Devices, cmp.Or(countsText(g.Counts), g.Problem),
					g.Author)
			}
		})
	}
	return c
}

func groupChangeCommand(action, short string) *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{Use: action + " ID", Short: short, Args: cli.Args(cobra.ExactArgs(1))}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		var g group
		if err := bridge.Post(c, "command-groups/"+action, map[string]string{"id": args[0]}, &g); err != nil {
			return err
		}
		return printGroup(c, &g)
	}
	return c
}
