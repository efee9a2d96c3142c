package dashboard

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
)

const (
	// positionsMax limits the geometry that browsers have to draw.
	positionsMax = 50_000
	// skippedNamedMax limits the features that the warning about skipped ones names.
	skippedNamedMax = 5
)

// Map holds the features of a GeoJSON file (RFC 7946). A feature with the name of a zone represents that zone, and a
// point with the name of a device gives its position.
type Map struct {
	Features []Feature
	// Warning describes the features that were skipped because they have no location. It is "" if there are none.
	Warning string
}

// Feature is one shape on the map. Positions are longitude and latitude.
type Feature struct {
	Name  string         `json:"name,omitempty"`
	Kind  string         `json:"kind"`  // area, line or point
	Parts [][][2]float64 `json:"parts"` // rings of areas, lines, or one position for each point
}

type geometry struct {
	Type        string      `json:"type"`
	Coordinates any         `json:"coordinates"`
	Geometries  []*geometry `json:"geometries"`
}

// geometryTypes gives the kind of each type, and how many arrays enclose its positions.
var geometryTypes = map[string]struct {
	kind  string
	depth int
}{
	"Point": {"point", 0}, "MultiPoint": {"point", 1}, "LineString": {"line", 1}, "MultiLineString": {"line", 2},
	"Polygon": {"area", 2}, "MultiPolygon": {"area", 3},
}

var (
	errNoLocation = errors.New("a GeoJSON geometry or coordinate is null or empty")
	errPosition   = errors.New("a position must be a longitude and a latitude in degrees: export the file as WGS 84")
)

// ParseMap reads a GeoJSON FeatureCollection. Features without a name form the background.
func ParseMap(text []byte) (*Map, error) {
	var file struct {
		Type     string `json:"type"`
		Features []struct {
			Properties struct {
				Name json.RawMessage `json:"name"`
			} `json:"properties"`
			Geometry *geometry `json:"geometry"`
		} `json:"features"`
	}
	var wrongType *json.UnmarshalTypeError
	switch err := json.Unmarshal(bytes.TrimPrefix(text, []byte(byteOrderMark)), &file); {
	case err != nil && !errors.As(err, &wrongType):
		return nil, fmt.Errorf("read GeoJSON: %w", err)
	case file.Type != "FeatureCollection":
		return nil, errors.New("read GeoJSON: the top-level object must be a FeatureCollection")
	case err != nil:
		return nil, fmt.Errorf("read GeoJSON: the field %s has the wrong JSON type (%s)", wrongType.Field, wrongType.Value)
	}
	m, positions := &Map{}, 0
	var skipped []int
	for i, f := range file.Features {
		features, err := f.Geometry.features(featureName(f.Properties.Name))
		if errors.Is(err, errNoLocation) {
			skipped = append(skipped, i)
		} else if err != nil {
			return nil, fmt.Errorf("read GeoJSON: features[%d]: %w", i, err)
		}
		m.Features = append(m.Features, features...)
	}
	for _, f := range m.Features {
		positions += len(slices.Concat(f.Parts...))
	}
	if positions > positionsMax {
		return nil, fmt.Errorf("read GeoJSON: %d positions exceed the limit of %d: simplify the geometry", positions,
			positionsMax)
	}
	if len(skipped) > 0 {
		m.Warning = fmt.Sprintf("the map omits %d features, including those at the indexes %v: %v", len(skipped),
			skipped[:min(len(skipped), skippedNamedMax)], errNoLocation)
	}
	return m, nil
}

// featureName returns a string's text. A number keeps its digits, because it is usually the code of a district.
func featureName(value json.RawMessage) (name string) {
	if json.Unmarshal(value, &name) != nil {
		return string(value)
	}
	return name
}

// features returns one feature, or one for each member of a GeometryCollection.
func (g *geometry) features(name string) (out []Feature, err error) {
	if g == nil || g.Type == "GeometryCollection" && len(g.Geometries) == 0 {
		return nil, errNoLocation
	}
	if g.Type == "GeometryCollection" {
		for _, member := range g.Geometries {
			features, err := member.features(name)
			if err != nil {
				return nil, err
			}
			out = append(out, features...)
		}
		return out, nil
	}
	t, known := geometryTypes[g.Type]
	if !known {
		return nil, fmt.Errorf("unsupported geometry %q: use Point, LineString, Polygon or their Multi variants", g.Type)
	}
	f := Feature{Name: name, Kind: t.kind}
	if err := f.addParts(g.Coordinates, t.depth); err != nil {
		return nil, err
	}
	return []Feature{f}, nil
}

func (f *Feature) addParts(coordinates any, depth int) error {
	list, isList := coordinates.([]any)
	if coordinates == nil || isList && len(list) == 0 {
		return errNoLocation
	}
	if !isList {
		return errPosition
	}
	if depth == 0 {
		return f.addPosition(list)
	}
	if depth == 1 && f.Kind != "point" {
		f.Parts = append(f.Parts, nil)
	}
	for _, item := range list {
		if err := f.addParts(item, depth-1); err != nil {
			return err
		}
	}
	return nil
}

// addPosition ignores an altitude.
func (f *Feature) addPosition(numbers []any) error {
	if len(numbers) < 2 {
		return errPosition
	}
	if numbers[0] == nil || numbers[1] == nil {
		return errNoLocation
	}
	lon, isLon := numbers[0].(float64)
	lat, isLat := numbers[1].(float64)
	if !isLon || !isLat || math.Abs(lon) > 180 || math.Abs(lat) > 90 {
		return errPosition
	}
	if f.Kind == "point" {
		f.Parts = append(f.Parts, nil)
	}
	last := &f.Parts[len(f.Parts)-1]
	*last = append(*last, [2]float64{lon, lat})
	return nil
}
