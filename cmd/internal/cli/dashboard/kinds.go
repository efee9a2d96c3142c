package dashboard

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
)

// object is a JSON object: a row of a route's list, an entry of a file, or the body of an edit.
type object = map[string]any

// kind describes how the routes of one kind of document relate to its entries in a file.
type kind struct {
	name   string
	route  string   // GET lists the rows, and POST saves one
	list   string   // the field of the response that has the rows, unless it has the route's name
	remove string   // the route that deletes one
	key    []string // the fields of an entry that identify it
	outer  []string // the fields that an entry shares with its row and its edit
	inner  string   // the field of the row and the edit that has the entry's other fields
}

// kinds are in the order of applying: each refers only to earlier ones.
var kinds = []kind{
	{
		name: "roles", route: "grants", remove: "grants/revoke", key: []string{"subject", "role", "select"},
		outer: []string{"subject", "role", "select"},
	},
	{
		name: "channels", route: "channels", remove: "channels/delete", key: []string{"name"},
		outer: []string{
			"name", "kind", "address", "user", "from", "tls", "topic", "body", "token_endpoint", "client_id", "scope",
		},
	},
	{
		name: "recipients", route: "recipients", remove: "recipients/delete", key: []string{"name"},
		outer: []string{
			"name", "channel", "to", "language", "timezone", "select", "severity", "builtin", "repeat_minutes",
			"heartbeat_minutes",
		},
	},
	{
		name: "controls", route: "controls", list: "offers", remove: "controls", key: []string{"model"},
		outer: []string{"model", "plural", "controls"},
	},
	{
		name: "types", route: "device-types", list: "types", remove: "device-types/delete", key: []string{"name"},
		inner: "type",
	},
	{name: "calculated", route: "calculated", remove: "calculated/delete", key: []string{"name"}, inner: "definition"},
	{
		name: "rules", route: "rules", remove: "rules/delete", key: []string{"name"},
		outer: []string{"paused", "scope"}, inner: "definition",
	},
	{name: "views", route: "views", remove: "views/delete", key: []string{"id"}, outer: []string{"id"}, inner: "view"},
	{
		name: "reports", route: "reports", remove: "reports/delete", key: []string{"id"},
		outer: []string{"id", "owner_id"}, inner: "report",
	},
}

func kindNames() (names []string) {
	for _, k := range kinds {
		names = append(names, k.name)
	}
	return names
}

// kindsOf returns the kinds with some names, in the order of applying.
func kindsOf(names []string) ([]kind, error) {
	for _, name := range names {
		if !slices.Contains(kindNames(), name) {
			return nil, fmt.Errorf("unknown kind %q: use %s", name, strings.Join(kindNames(), ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return !slices.Contains(names, k.name) }), nil
}

// keyOf returns the text that identifies an entry.
func (k *kind) keyOf(entry object) string {
	var parts []string
	for _, field := range k.key {
		text, _ := entry[field].(string)
		parts = append(parts, strings.TrimSpace(text))
	}
	key := strings.TrimSpace(strings.Join(parts, " "))
	if k.name == "controls" || k.name == "types" {
		return strings.ToLower(key)
	}
	return key
}

// entryOf returns a row without what differs between sites, such as its version and its author.
func (k *kind) entryOf(row object) object {
	entry := object{}
	if inner, ok := row[k.inner].(object); ok {
		maps.Copy(entry, inner)
	}
	for _, field := range k.key {
		if entry[field] == nil {
			entry[field] = "" // the selector of a role for all devices
		}
	}
	for _, field := range k.outer {
		if row[field] != nil {
			entry[field] = row[field]
		}
	}
	if model, ok := entry["model"].(string); ok {
		entry["model"] = strings.ToLower(model) // a row has the spelling of some device
	}
	return entry
}

// editOf returns the body that saves an entry in place of a row, which is nil for a new one.
func (k *kind) editOf(entry, row object) object {
	edit, inner := object{}, object{}
	for field, value := range entry {
		if k.inner == "" || slices.Contains(k.outer, field) {
			edit[field] = value
		} else {
			inner[field] = value
		}
	}
	if k.inner != "" {
		edit[k.inner] = inner
	}
	if row["version"] != nil {
		edit["version"] = row["version"]
	}
	return edit
}

// removalOf returns the body that deletes a row.
func (k *kind) removalOf(row object) object {
	entry, body := k.entryOf(row), object{}
	for _, field := range k.key {
		body[field] = entry[field]
	}
	if row["version"] != nil {
		body["version"] = row["version"]
	}
	return body
}

// rows returns what is stored, by key. It omits what comes from the bridge's files.
func (k *kind) rows(c *cobra.Command, bridge *cli.Bridge) (map[string]object, error) {
	var response object
	if err := bridge.Get(c, k.route, nil, &response); err != nil {
		return nil, fmt.Errorf("list the %s: %w", k.name, err)
	}
	list, ok := response[cmp.Or(k.list, k.route)].([]any)
	if problem := response["problem"]; problem != nil || !ok {
		return nil, fmt.Errorf("list the %s: the bridge does not have all of them: %v", k.name, problem)
	}
	rows := map[string]object{}
	for _, item := range list {
		row, _ := item.(object)
		switch {
		case row["version"] == nil && (row["role"] == nil || row["role"] == "" || row["fixed"] == true):
			continue // only roles have no version
		case k.name == "recipients" && row["channel"] == "":
			return nil, fmt.Errorf("list the %s: their addresses need an administrator of all devices", k.name)
		}
		rows[k.keyOf(k.entryOf(row))] = row
	}
	return rows, nil
}
