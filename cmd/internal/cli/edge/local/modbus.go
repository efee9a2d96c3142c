package local

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
	"sluice/edge/modbus"
)

func modbusCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{Use: "modbus", Short: "Test a Modbus register map against a device", Args: noArguments(usage)}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.AddCommand(modbusReadCommand(usage))
	return c
}

func modbusReadCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "read URL --map FILE",
		Short: "Read all registers in a register map once and print their values",
		Long: "Read all registers in a register map from a Modbus device once, and print their values.\n" +
			"The command writes nothing to the Modbus device, and needs no running gateway.\n" +
			"URL is tcp://HOST:PORT for Modbus TCP, or rtu:///dev/DEVICE for Modbus RTU on a serial line.\n" +
			"For Modbus RTU through a serial-to-TCP converter, URL is rtu+tcp://HOST:PORT.\n\n" +
			"The exit code is 0 if all values were read, 1 if any read failed, " +
			"and 2 for invalid usage or an invalid map file.",
		Example: "  sluice-edge modbus read tcp://192.168.1.20:502 --map meter.csv\n" +
			"  sluice-edge modbus read rtu:///dev/ttyUSB0 --baud 9600 --parity none --id 7 --map meter.yaml",
	}
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) != 1 {
			return usage(c, errors.New("expected one URL, such as tcp://192.168.1.20:502 or rtu:///dev/ttyUSB0"))
		}
		return nil
	}
	line, f := modbus.Line{Units: []modbus.Unit{{Name: "unit"}}}, c.Flags()
	unit := &line.Units[0]
	f.StringVar(&unit.Map, "map", "", "CSV or YAML file that lists the Modbus registers to read (required)")
	unit.ID = f.Int("id", 1, "Modbus unit id (slave address) of the device")
	f.StringVar(&unit.Order, "order", "ABCD",
		"byte order of Modbus values for which the --map file specifies none: ABCD, CDAB, BADC or DCBA")
	f.IntVar(&unit.MaxGap, "max-gap", 0,
		"read Modbus registers in one request even if up to this many unused addresses lie between them")
	f.IntVar(&unit.MaxRegisters, "max-registers", 125, "maximum number of Modbus registers to read in one request")
	f.IntVar(&line.Baud, "baud", 0, "baud rate of a serial line (default 19200)")
	f.StringVar(&line.Parity, "parity", "", "parity of a serial line: even, odd or none (default even)")
	f.IntVar(&line.StopBits, "stop-bits", 0, "stop bits of a serial line: 1 or 2 (default 1)")
	f.DurationVar(&line.Timeout, "timeout", time.Second, "how long to wait for each response")
	f.DurationVar(&line.Pause, "pause", 0, "how long to wait before each Modbus request")
	output := outputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		line.URL = args[0]
		if err := cmp.Or(output.check(), line.Validate()); err != nil {
			return usage(c, errors.New(strings.TrimPrefix(err.Error(), "units[0].")))
		}
		result, err := modbus.Read(c.Context(), line)
		if err != nil {
			return invalidMap{err}
		}
		return printSamples(c, *output, result)
	}
	return c
}

// invalidMap has the exit code of an invalid configuration, and does not refer to --help.
type invalidMap struct{ error }

func (e invalidMap) Unwrap() []error { return []error{e.error, conf.ErrInvalid} }

// pointOut is a sample as the command prints it.
type pointOut struct {
	Name    string `json:"name"`
	Table   string `json:"table"`
	Address int    `json:"address"`
	Value   any    `json:"value"`
	Unit    string `json:"unit,omitempty"`
	Raw     string `json:"raw,omitempty"` // the registers in hexadecimal
	Error   string `json:"error,omitempty"`
}

func pointOf(s modbus.Sample) pointOut {
	p := pointOut{Name: s.Name, Table: s.Table, Address: s.Address, Unit: s.Unit}
	for i := 0; i < len(s.Raw); i += 2 {
		p.Raw = strings.TrimSpace(p.Raw + " " + strings.ToUpper(hex.EncodeToString(s.Raw[i:i+2])))
	}
	if s.Err != nil {
		p.Error = s.Err.Error()
	} else {
		p.Value = jsonValue(s.Value)
	}
	return p
}

func printSamples(c *cobra.Command, o output, result modbus.Result) error {
	if len(result.IgnoredColumns) > 0 {
		_, _ = fmt.Fprintf(c.ErrOrStderr(), "ignoring unknown columns in the register map: %q\n",
			result.IgnoredColumns)
	}
	var points []pointOut
	failed, first := 0, ""
	for _, s := range result.Samples {
		p := pointOf(s)
		if points = append(points, p); s.Err != nil {
			failed, first = failed+1, cmp.Or(first, p.Name+": "+p.Error)
		}
	}
	err := o.print(c, map[string]any{"points": points, "requests": result.Requests}, func(w io.Writer) {
		table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		_, _ = fmt.Fprintln(table, "NAME\tTABLE\tADDRESS\tVALUE\tUNIT\tRAW\tQUALITY")
		for _, p := range points {
			value, quality := fmt.Sprint(p.Value), "good"
			if p.Error != "" {
				value, quality = "-", "bad: "+p.Error
			} else if text, ok := p.Value.(string); ok {
				value = strconv.Quote(text) // a device's text may have control characters
			}
			_, _ = fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n",
				p.Name, p.Table, p.Address, value, p.Unit, p.Raw, quality)
		}
		_ = table.Flush()
	})
	if err == nil && failed > 0 {
		err = fmt.Errorf("%d of %d values in the register map could not be read; %s", failed, len(points), first)
	}
	return err
}
