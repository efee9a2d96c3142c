package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/cmd/internal/cli"
)

const introduction = `Sluice streams sensor data from MQTT and HTTP devices to Kafka clients.

To try it, run 'sluice dev' and open http://127.0.0.1:8090.
To set up a secure site, run 'sluice init --help'. If something is wrong, run 'sluice doctor'.`

// jobs are the groups of the top-level commands, in the order of the help.
var jobs = []struct{ title, commands string }{
	{"Setup commands:", "dev init config profile"},
	{"Server commands:", "core edge bridge connect"},
	{"Device commands:", "device presence command desired rollout artifact gateways"},
	{"Reading and alert commands:", "readings history alert dashboard"},
	{"Kafka commands:", "topic produce consume group transaction schema"},
	{"Access commands:", "user acl token quota"},
	{"Maintenance commands:", "doctor healthz cluster backup restore log"},
	{"Other commands:", "version"},
}

// groupByJob sorts the top-level commands into their groups.
func groupByJob(root *cobra.Command) {
	root.Long = introduction
	for _, job := range jobs {
		root.AddGroup(&cobra.Group{ID: job.title, Title: job.title})
		for _, c := range root.Commands() {
			if slices.Contains(strings.Fields(job.commands), c.Name()) {
				c.GroupID = job.title
			}
		}
	}
	other := jobs[len(jobs)-1].title
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
}

// connectionFlags returns the flags with which commands reach the cluster, and those with which they reach the bridge.
func connectionFlags() (cluster, bridge *pflag.FlagSet) {
	kafka, http, dashboard := new(cobra.Command), new(cobra.Command), new(cobra.Command)
	new(cli.Connection).AddFlags(kafka)
	new(cli.HTTPClient).AddFlags(http)
	new(cli.Bridge).AddFlags(dashboard)
	kafka.Flags().AddFlagSet(http.Flags())
	return kafka.Flags(), dashboard.Flags()
}

// isCommon reports whether a command's flag is one of some sets, and has no meaning of its own.
func isCommon(f *pflag.Flag, sets ...*pflag.FlagSet) bool {
	return slices.ContainsFunc(sets, func(set *pflag.FlagSet) bool {
		common := set.Lookup(f.Name)
		return common != nil && common.Usage == f.Usage
	})
}

// listConnectionFlagsOnce moves the connection flags from the help of each command to a topic of their own. Completion
// and the man pages still have them.
func listConnectionFlagsOnce(root *cobra.Command) {
	topic := &cobra.Command{Use: "connection", Short: "The flags that select a cluster or a bridge, and log in"}
	topic.SetHelpFunc(func(c *cobra.Command, _ []string) {
		cluster, bridge := connectionFlags()
		fmt.Fprintf(c.OutOrStdout(), "A connection profile stores these settings: see 'sluice profile --help'.\n\n"+
			"Flags of the commands that use the cluster:\n%s\nFlags of the commands that use the bridge:\n%s",
			cluster.FlagUsages(), bridge.FlagUsages())
	})
	root.AddCommand(topic)

	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		cluster, bridge := connectionFlags()
		var omitted []string
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Name != "timeout" && isCommon(f, cluster, bridge) { // each command has its own default timeout
				f.Hidden = true
				omitted = append(omitted, "--"+f.Name)
			}
		})
		help(c, args)
		main := slices.DeleteFunc(omitted, func(name string) bool {
			return !slices.Contains([]string{"--bootstrap", "--bridge", "--http", "--profile"}, name)
		})
		if len(main) > 0 {
			fmt.Fprintf(c.OutOrStdout(), "\nFor %s, TLS and login flags, see 'sluice help connection'.\n",
				strings.Join(main, ", "))
		}
	})
}

// rejectUnknownTopics makes `help` and `completion` fail on an unknown name, instead of printing help with exit code 0.
// The root's output must be set, because the completion commands keep it.
func rejectUnknownTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "help":
			c.Args = checkHelpTopic
		case "completion":
			c.Args = cli.Args(cobra.NoArgs)
			c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() } // or else Args is not checked
		}
	}
}

func checkHelpTopic(help *cobra.Command, path []string) error {
	c, rest, err := help.Root().Find(path)
	if err == nil && len(rest) > 0 && c.HasSubCommands() {
		return cli.UnknownCommand(c, rest[0])
	}
	return err
}
