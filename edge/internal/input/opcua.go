package input

import (
	"fmt"

	"sluice/edge/internal/opcua"
)

type opcuaSettings []opcua.Server

func (opcuaSettings) name() string        { return "opcua" }
func (s opcuaSettings) checkFiles() error { return opcua.CheckFiles(s) }

func (s opcuaSettings) validate(commands bool) error {
	for i, server := range s {
		if server.Writes && !commands {
			return fmt.Errorf("opcua[%d].writes: requires commands.enabled: true", i)
		}
	}
	return opcua.Validate(s)
}

func (s opcuaSettings) pointLists() (files []string) {
	for _, server := range s {
		files = append(files, server.Points)
	}
	return files
}

func (s opcuaSettings) open(o Options) (Input, error) {
	return opcua.Open(s, opcua.Options{
		FS: o.FS, DataDir: o.DataDir, Door: o.Door, Journal: o.Journal, BudgetBytes: o.BudgetBytes,
		Logger: o.Logger.With("component", "opcua"), Handle: o.Commands.Handle, Presence: o.presenceOf("opcua"),
	})
}
