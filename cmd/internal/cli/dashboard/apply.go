package dashboard

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/core/payload/decode"
	"sluice/core/secret"
)

// The actions of a change.
const create, update, remove = "create", "update", "delete"

// change is one request of an apply.
type change struct {
	Action string   `json:"action"`
	Kind   string   `json:"kind"`
	Key    string   `json:"key"`
	Fields []string `json:"fields,omitempty"` // that an update changes

	route string
	body  object
}

// plan has what an apply will do.
type plan struct {
	Changes   []change `json:"changes"`
	Unchanged int      `json:"unchanged"`
	DryRun    bool     `json:"dry_run,omitempty"`

	c       *cobra.Command
	bridge  *cli.Bridge
	created []string // the quoted names to which later entries may refer
}

func applyCommand() *cobra.Command {
	var bridge cli.Bridge
	var dryRun, prune bool
	c := &cobra.Command{
		Use: "apply FILE", Short: "Create and update what a file describes",
		Long: "Create and update what a file describes. The bridge checks all entries before the first is saved, and\n" +
			"those that are already as described are left alone. A channel's `secret_file` names a file with its secret.",
		Example: "  sluice dashboard apply site.yaml --dry-run\n  sluice dashboard apply site.yaml --prune",
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, args []string) error {
			file, err := readFile(args[0])
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			p := &plan{Changes: []change{}, DryRun: dryRun, c: c, bridge: &bridge}
			if err := p.prepare(file, prune); err != nil {
				return fmt.Errorf("nothing was changed: %w", err)
			}
			return p.run()
		},
	}
	bridge.AddFlags(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "check the file and print the changes, without making them")
	c.Flags().BoolVar(&prune, "prune", false, "also delete what the file lacks, of the kinds that it has")
	return c
}

// readFile returns the entries by kind, with the types that JSON gives them.
func readFile(name string) (file map[string][]object, err error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var document yaml.Node
	if _, err := decode.YAML(text, &document, nil); err != nil {
		return nil, err
	}
	keepAsTyped(&document)
	var parsed any
	if err := document.Decode(&parsed); err != nil {
		return nil, err
	}
	text, err = json.Marshal(parsed)
	if err != nil || json.Unmarshal(text, &file) != nil || len(file) == 0 {
		return nil, errors.New("it must have a list of entries for each kind, as `sluice dashboard export` prints")
	}
	return file, nil
}

// keepAsTyped keeps the YAML library from reading 010 as octal, and from adding a time to text that looks like a date.
// decode.YAML does that only for settings whose types it knows.
func keepAsTyped(n *yaml.Node) {
	for _, child := range n.Content {
		keepAsTyped(child)
	}
	switch n.Tag {
	case "!!timestamp":
		n.Tag = "!!str"
	case "!!int":
		var number int64
		err := decode.Setting("", n.Value, &number)
		if err == nil {
			n.Value = strconv.FormatInt(number, 10)
		}
	}
}

// prepare has the bridge check each entry, and finds the changes. Deletions come last, and in the reverse order of the
// kinds, so that nothing refers to what is deleted.
func (p *plan) prepare(file map[string][]object, prune bool) error {
	chosen, err := kindsOf(slices.Sorted(maps.Keys(file)))
	if err != nil {
		return err
	}
	var deletions []change
	var invalid []error
	for _, k := range chosen {
		rows, err := k.rows(p.c, p.bridge)
		if err != nil {
			return err
		}
		described := map[string]bool{}
		for i, entry := range file[k.name] {
			key, err := p.add(&k, entry, rows)
			if err == nil && described[key] {
				err = errors.New("the file has it twice")
			}
			if err != nil {
				invalid = append(invalid, fmt.Errorf("%s[%d] %q: %w", k.name, i, k.keyOf(entry), err))
			}
			described[key] = true
		}
		for _, key := range slices.Sorted(maps.Keys(rows)) {
			if prune && !described[key] {
				deletions = append(deletions,
					change{Action: remove, Kind: k.name, Key: key, route: k.remove, body: k.removalOf(rows[key])})
			}
		}
	}
	slices.Reverse(deletions)
	p.Changes = append(p.Changes, deletions...)
	return errors.Join(invalid...)
}

// add adds the change that an entry needs, if any. It returns the key under which the bridge stores the entry.
func (p *plan) add(k *kind, entry object, rows map[string]object) (key string, err error) {
	key = k.keyOf(entry)
	if key == "" {
		return key, fmt.Errorf("%s is required, as text", k.key[0])
	}
	if rows[key] != nil && reflect.DeepEqual(entry, k.entryOf(rows[key])) {
		p.Unchanged++
		return key, nil
	}
	body := k.editOf(entry, rows[key])
	if err := p.addSecret(body); err != nil {
		return key, err
	}
	// The bridge returns the entry as it would store it, so that mere differences of spelling are no change.
	var checked object
	err = p.bridge.Post(p.c, "dry-run", object{"route": k.route, "body": body}, &checked)
	if err == nil {
		entry = k.entryOf(checked)
		key = k.keyOf(entry)
	} else if !p.awaitsCreation(err) {
		return key, err
	}
	one := change{Action: create, Kind: k.name, Key: key, route: k.route, body: body}
	if rows[key] == nil {
		p.Changes, p.created = append(p.Changes, one), append(p.created, strconv.Quote(fmt.Sprint(entry[k.key[0]])))
		return key, nil
	}
	one.Action, one.Fields = update, differences(k.entryOf(rows[key]), entry)
	if checked["new_secret"] == true {
		one.Fields = append(one.Fields, "secret")
	}
	if len(one.Fields) == 0 {
		p.Unchanged++
	} else {
		p.Changes = append(p.Changes, one)
	}
	return key, nil
}

// addSecret replaces the name of a file by its content.
func (p *plan) addSecret(body object) error {
	if body["secret"] != nil || body["refresh_token"] != nil {
		return errors.New("a secret must not be in this file: put it into another, and name that in secret_file")
	}
	name, ok := body["secret_file"].(string)
	if !ok {
		return nil
	}
	var path string
	if err := decode.Setting("secret_file", name, &path); err != nil {
		return err
	}
	value, err := secret.ReadFile(path)
	if err != nil {
		return err
	}
	// With OAuth, a second line is the refresh token.
	first, second, hasSecond := strings.Cut(value, "\n")
	if hasSecond && body["token_endpoint"] != nil {
		value = strings.TrimSuffix(first, "\r")
		body["refresh_token"] = second
	}
	conf.WarnOfBOM(p.c.ErrOrStderr(), path, strings.TrimSpace(value)) // the bridge also trims it
	delete(body, "secret_file")
	body["secret"] = value
	return nil
}

// awaitsCreation reports whether an entry was rejected for referring to one that this apply creates.
func (p *plan) awaitsCreation(err error) bool {
	rejection, ok := errors.AsType[cli.BridgeError](err)
	return ok && rejection.Status == http.StatusFailedDependency &&
		slices.ContainsFunc(p.created, func(name string) bool { return strings.Contains(rejection.Message, name) })
}

func differences(a, b object) []string {
	fields := slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
	slices.Sort(fields)
	return slices.DeleteFunc(slices.Compact(fields), func(f string) bool { return reflect.DeepEqual(a[f], b[f]) })
}

// run makes the changes up to the first that fails, and prints those that were made.
func (p *plan) run() error {
	var failure error
	for i, one := range p.Changes {
		if p.DryRun {
			break
		}
		if err := p.bridge.Post(p.c, one.route, one.body, new(any)); err != nil {
			failure = fmt.Errorf("%s %s %q: %w; %d of %d changes were made: correct this, and apply the file again",
				one.Action, one.Kind, one.Key, err, i, len(p.Changes))
			p.Changes = p.Changes[:i]
			break
		}
	}
	return errors.Join(failure, cli.Print(p.c, p, func(t *cli.Table) {
		for _, one := range p.Changes {
			t.Row(one.Action, one.Kind, one.Key, strings.Join(one.Fields, ", "))
		}
		if p.DryRun {
			t.Linef("dry run: %d would change, %d unchanged", len(p.Changes), p.Unchanged)
		} else {
			t.Linef("%d changed, %d unchanged", len(p.Changes), p.Unchanged)
		}
	}))
}
