package conf

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/core/payload/decode"
)

// FlagsAsTyped makes the flags of c and its subcommands follow the rules of configuration files. By itself, pflag reads
// 010 as octal, and knows neither 7d nor ~/.
func FlagsAsTyped(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if convert := converters[strings.TrimRight(f.Value.Type(), "0123456789")]; convert != nil {
			// pflag omits these defaults from the help only for its own types.
			if f.DefValue == "0s" && f.Value.Type() == "duration" || f.DefValue == "[]" {
				f.DefValue = ""
			}
			f.Value = typedFlag{f.Value, f.Name, convert}
		}
	})
	for _, sub := range c.Commands() {
		FlagsAsTyped(sub)
	}
}

// converters return a flag's text in the form that pflag reads as it was meant, by the flag's type without its size.
var converters = map[string]func(name, text string) (string, error){
	"int": convert[int64], "uint": convert[uint64], "float": convert[float64], "duration": convert[time.Duration],
	"string": convert[string], "intSlice": convertIntegers, "int32Slice": convertIntegers,
}

func convert[T any](name, text string) (string, error) {
	var value T
	err := decode.Setting(name, text, &value)
	return fmt.Sprint(value), err
}

func convertIntegers(name, text string) (_ string, err error) {
	items := strings.Split(text, ",")
	for i := 0; i < len(items) && err == nil; i++ {
		items[i], err = convert[int64](name, items[i])
	}
	return strings.Join(items, ","), err
}

type typedFlag struct {
	pflag.Value
	name    string
	convert func(name, text string) (string, error)
}

// Set implements pflag.Value.
func (f typedFlag) Set(text string) error {
	text, err := f.convert(f.name, text)
	if err != nil {
		return err
	}
	return f.Value.Set(text)
}

// Getenv returns an environment variable that stands for a flag. It removes the spaces, carriage returns and quotes
// that files of variables leave around a value, and expands ~/ in a file name.
func Getenv(variable, flag string) string {
	text := strings.TrimSpace(os.Getenv(variable))
	if n := len(text); n > 1 && text[0] == text[n-1] && (text[0] == '"' || text[0] == '\'') {
		text = text[1 : n-1]
	}
	if expanded, err := convert[string](flag, text); err == nil {
		return expanded
	}
	return text // opening the file reports the error
}

// ParseDuration is like time.ParseDuration, but also accepts days, weeks and years (7d, 1d12h) and words (2 weeks).
func ParseDuration(text string) (d time.Duration, err error) {
	err = decode.Setting("", text, &d)
	return d, err
}

const day = 24 * time.Hour

// DurationFlag is a flag value that is parsed by ParseDuration.
type DurationFlag time.Duration

// Set implements pflag.Value.
func (f *DurationFlag) Set(text string) error {
	d, err := ParseDuration(text)
	*f = DurationFlag(d)
	return err
}

// String implements pflag.Value.
func (f *DurationFlag) String() string {
	if d := time.Duration(*f); d == 0 || d%day != 0 {
		return d.String()
	}
	return strconv.FormatInt(int64(time.Duration(*f)/day), 10) + "d"
}

// Type implements pflag.Value.
func (f *DurationFlag) Type() string { return "duration" }
