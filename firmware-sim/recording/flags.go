package recording

import (
	"fmt"
	"time"
	_ "time/tzdata" // --timezone also works where the system has no time zones
)

// FlagSet is the part of pflag.FlagSet that AddFlags uses.
type FlagSet interface {
	StringVar(p *string, name, value, usage string)
	StringArrayVar(p *[]string, name string, value []string, usage string)
}

// AddFlags defines the flags that the errors of this package name. The function that it returns reads them.
func AddFlags(f FlagSet) func() (Options, error) {
	var o Options
	var order, decimal, zone string
	f.StringVar(&o.TimeColumn, "time-column", "",
		"name or number of the CSV column that contains the timestamps (the first column is 1)")
	f.StringVar(&o.ValueColumn, "value-column", "",
		"name or number of the CSV column that contains the measured values")
	f.StringVar(&order, "date-order", "",
		"order of day, month and year in the CSV file: dmy, mdy or ymd; "+
			"needed if dates such as 03/02/2026 are ambiguous")
	f.StringVar(&decimal, "decimal", "",
		"decimal separator in the CSV file: comma or point; needed if numbers such as 1,234 are ambiguous")
	f.StringVar(&o.Separator, "separator", "", "character that separates the columns of the CSV file")
	f.StringVar(&o.Encoding, "encoding", "", "character encoding of the CSV file, such as windows-1251")
	f.StringVar(&zone, "timezone", "UTC", "time zone, such as Europe/Paris, of CSV timestamps that have no UTC offset")
	f.StringArrayVar(&o.Missing, "missing", nil,
		"placeholder value that stands for a missing reading in the CSV file, such as -200 (repeatable)")
	return func() (_ Options, err error) {
		if o.DateOrder, err = ParseDateOrder(order); err != nil {
			return o, err
		}
		if o.Decimal, err = ParseDecimal(decimal); err != nil {
			return o, err
		}
		if o.Location, err = time.LoadLocation(zone); err != nil {
			return o, fmt.Errorf("invalid --timezone %q: use a name such as Europe/Paris", zone)
		}
		return o, nil
	}
}
