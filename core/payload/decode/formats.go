package decode

import (
	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/cbor"
	"sluice/core/payload/influx"
	"sluice/core/payload/internal/form"
	"sluice/core/payload/json"
	"sluice/core/payload/plain"
	"sluice/core/payload/senml"
	"sluice/core/payload/sparkplug"
)

// formats lists every format in the order of detection. A new format is a folder and one line here.
var formats = []payload.Format{
	canonical.Format{},
	sparkplug.Format{},
	json.Format{},
	cbor.Format{},
	senml.Format{}, // detected in the document of one of the two above
	plain.Format{},
	form.Format{},
	influx.Format{},
	plain.Text{},
	plain.Bytes{},
}

// selectableFormats returns the names of the formats that a mapping can select. Only a header selects the canonical
// one.
func selectableFormats() (names []string) {
	for _, f := range formats {
		if f != (canonical.Format{}) {
			names = append(names, f.Name())
		}
	}
	return names
}

func formatNamed(name string) payload.Format {
	for _, f := range formats {
		if f.Name() == name {
			return f
		}
	}
	return nil
}

func detect(in *payload.Input) payload.Format {
	for _, f := range formats {
		if f.Detect(in) {
			return f
		}
	}
	return nil
}
