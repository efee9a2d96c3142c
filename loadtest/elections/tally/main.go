// Command tally reads what the clients of `make elections` have told, prints a line for each, and exits with 1 if one of them was not served as promised.
//
//	tally DIRECTORY CLIENT...     reads CLIENT-*.out
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"text/tabwriter"
)

func main() {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CLIENT\tSENT\tACKNOWLEDGED\tRECEIVED\tLOST\tDUPLICATED\tOUT OF ORDER\t"+
		"REDELIVERED\tREDELIVERED AFTER COMMIT\tLONGEST WAIT\tERRORS")
	var failed []*tally
	for _, client := range os.Args[2:] {
		t, err := read(os.Args[1], client)
		if err != nil {
			fmt.Fprintln(os.Stderr, "tally:", err)
			os.Exit(2)
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%.1f s\t%d\n", client, t.sent, len(t.acked), len(t.received),
			t.lost(), t.doubled, t.disordered(), t.again, t.retracted, t.wait().Seconds(), len(t.errors))
		if !t.kept() {
			failed = append(failed, t)
		}
	}
	table.Flush()
	for _, t := range failed {
		t.explain(os.Stdout)
	}
	if len(failed) > 0 {
		os.Exit(1)
	}
}

func read(directory, client string) (*tally, error) {
	files, err := filepath.Glob(filepath.Join(directory, client+"-*.out"))
	if err != nil {
		return nil, fmt.Errorf("find the event logs of %s: %w", client, err)
	}
	var events []event
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("read the event log of %s: %w", client, err)
		}
		of, err := parse(filepath.Base(name), string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		events = append(events, of...)
	}
	return count(client, events), nil
}
