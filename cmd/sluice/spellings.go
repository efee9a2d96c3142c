package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// synonyms are the names that other programs give to the same action.
var synonyms = [][]string{
	{"list", "ls"}, {"delete", "remove", "rm"}, {"describe", "show", "get", "info"}, {"create", "add"},
	{"alter", "edit"}, {"check", "verify"},
}

// countable are the top-level commands that may be spelled in the singular and in the plural.
var countable = []string{
	"acl", "alert", "artifact", "backup", "command", "device", "gateway", "group", "profile", "quota", "reading",
	"rollout", "schema", "token", "topic", "transaction", "user",
}

// acceptUsualSpellings gives the commands below a parent the usual names as aliases, unless a sibling has them.
func acceptUsualSpellings(parent *cobra.Command) {
	for _, c := range parent.Commands() {
		for _, name := range spellingsOf(c) {
			taken := func(other *cobra.Command) bool { return other.Name() == name || other.HasAlias(name) }
			if !slices.ContainsFunc(parent.Commands(), taken) {
				c.Aliases = append(c.Aliases, name)
			}
		}
		acceptUsualSpellings(c)
	}
}

func spellingsOf(c *cobra.Command) []string {
	singular := strings.TrimSuffix(c.Name(), "s")
	if c.Parent() == c.Root() && slices.Contains(countable, singular) {
		return []string{singular, singular + "s"}
	}
	for _, names := range synonyms {
		if slices.Contains(names, c.Name()) {
			return names
		}
	}
	return nil
}

// withHidden adds commands that are documented in another place.
func withHidden(parent *cobra.Command, more ...*cobra.Command) *cobra.Command {
	for _, c := range more {
		c.Hidden = true
		parent.AddCommand(c)
	}
	return parent
}
