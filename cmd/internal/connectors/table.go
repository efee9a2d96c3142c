package connectors

import (
	"reflect"

	"sluice/bridge/connect"
	"sluice/bridge/connect/files"
	"sluice/bridge/connect/influx"
	"sluice/bridge/connect/mysql"
	"sluice/bridge/connect/postgres"
	"sluice/bridge/connect/web"
)

// sinkTable has one line for each kind of sink: its section in a connector's YAML, and a connect.SinkConfig. It is a
// struct so that strict decoding, `sluice config print` and the check of the manual see every setting.
type sinkTable struct {
	Postgres postgres.Options `yaml:"postgres"`
	Files    files.Options    `yaml:"files"`
	HTTP     web.Options      `yaml:"http"`
	Influx   influx.Options   `yaml:"influx"`

	Iceberg files.TableOptions `yaml:"iceberg"`
}

// sourceTable has one line for each scheme of from.url.
var sourceTable = map[string]func(connect.Table) (connect.Source, error){
	"postgres":   asSource(postgres.NewSource),
	"postgresql": asSource(postgres.NewSource),
	"mysql":      asSource(mysql.New),
	"mariadb":    asSource(mysql.New),
}

func asSource[S connect.Source](create func(connect.Table) (S, error)) func(connect.Table) (connect.Source, error) {
	return func(t connect.Table) (connect.Source, error) { return create(t) }
}

// sinkSection is one field of a sinkTable.
type sinkSection struct {
	name string
	connect.SinkConfig
}

// sections returns the names of all sections, and the sections that are set.
func (t sinkTable) sections() (names []string, set []sinkSection) {
	for field, value := range reflect.ValueOf(t).Fields() {
		s := sinkSection{field.Tag.Get("yaml"), value.Interface().(connect.SinkConfig)}
		names = append(names, s.name)
		if s.IsSet() {
			set = append(set, s)
		}
	}
	return names, set
}
