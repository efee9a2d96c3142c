package opcua

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"sluice/core/payload"
	"sluice/core/wait"
	"sluice/edge/internal/cell"
)

const (
	// nodesMax ends the walk through an address space that a server generates without end.
	nodesMax = 10 * pointsMax
	// browseBatch limits the nodes in a Browse request, whose responses have no other limit.
	browseBatch = 100
	// referencesMax limits the references of one node in a response. The rest follows with BrowseNext.
	referencesMax = 1000
	// browsePause lies between two requests, so that browsing leaves a controller time for its other clients.
	browsePause = 5 * time.Millisecond
)

// Listing is the result of Browse.
type Listing struct {
	CSV    []byte
	Points int
	// Unsupported lists the variables that are omitted, and Unreadable the nodes whose children may be missing, each
	// with the reason.
	Unsupported, Unreadable []string
}

// found is a node of the address space.
type found struct {
	id         *ua.NodeID
	path       string
	variable   bool
	hasMembers bool                  // it has variables below it
	array      *found                // its parent, if its name is an index
	properties map[string]*ua.NodeID // of a variable or a data type, by name
}

// browser walks the address space with one request at a time.
type browser struct {
	*session
	Listing
	enumerations map[string]string // the states of data types
}

// Browse lists the variables below a node of a valid server as a point list. An empty root is the Objects folder. The
// client certificate is that of the gateway in dataDir.
func (s *Server) Browse(ctx context.Context, dataDir, root string) (Listing, error) {
	b := &browser{enumerations: map[string]string{}}
	err := s.visit(ctx, dataDir, func(c *session) error {
		b.session = c
		node, err := resolve(cmp.Or(root, "i="+strconv.Itoa(id.ObjectsFolder)), *c.namespaces.Load())
		if err != nil {
			return listError{fmt.Errorf("root: %q: %w", root, err)}
		}
		variables, err := b.walk(ctx, node)
		if err != nil {
			return err
		}
		return b.describe(ctx, variables)
	})
	return b.Listing, err
}

// walk is breadth-first, so a variable with several parents is named after its shortest path.
func (b *browser) walk(ctx context.Context, root *ua.NodeID) (variables []*found, err error) {
	seen := map[string]bool{root.String(): true}
	for _, standard := range []int{id.Server, id.Aliases} { // they describe the server, not the plant
		seen["i="+strconv.Itoa(standard)] = true
	}
	for queue := []*found{{id: root}}; len(queue) > 0; {
		batch := queue[:min(len(queue), b.batch, browseBatch)]
		queue = queue[len(batch):]
		err := b.children(ctx, batch, func(parent *found, r *ua.ReferenceDescription) {
			child := &found{id: r.NodeID.NodeID, variable: r.NodeClass == ua.NodeClassVariable}
			if key := child.id.String(); !seen[key] && !(parent.variable && isProperty(r)) {
				child.path = strings.TrimPrefix(parent.path+"."+cmp.Or(r.BrowseName.Name, key), ".")
				if name := r.BrowseName.Name; strings.HasSuffix(name, "]") || strings.Trim(name, "0123456789,") == "" {
					child.array = parent
				}
				if seen[key], queue = true, append(queue, child); child.variable {
					parent.hasMembers = true
					variables = append(variables, child)
				}
			}
		})
		if err != nil {
			return nil, err
		}
		if len(seen) > nodesMax || len(variables) > pointsMax {
			return nil, fmt.Errorf("the server has more than %d variables or %d nodes: choose a part with --root",
				pointsMax, nodesMax)
		}
	}
	slices.SortStableFunc(variables, func(a, b *found) int { return strings.Compare(a.path, b.path) })
	return variables, nil
}

func isProperty(r *ua.ReferenceDescription) bool {
	return r.ReferenceTypeID.Namespace() == 0 && r.ReferenceTypeID.IntID() == id.HasProperty
}

// children passes the objects and variables below each node to each, and notes the nodes' properties.
func (b *browser) children(ctx context.Context, nodes []*found, each func(*found, *ua.ReferenceDescription)) error {
	if !wait.Sleep(ctx, browsePause) {
		return ctx.Err()
	}
	request := &ua.BrowseRequest{
		View: &ua.ViewDescription{ViewID: ua.NewTwoByteNodeID(0)}, RequestedMaxReferencesPerNode: referencesMax,
	}
	for _, n := range nodes {
		request.NodesToBrowse = append(request.NodesToBrowse, &ua.BrowseDescription{
			NodeID: n.id, ReferenceTypeID: ua.NewNumericNodeID(0, id.HierarchicalReferences), IncludeSubtypes: true,
			NodeClassMask: uint32(ua.NodeClassObject | ua.NodeClassVariable),
			ResultMask:    uint32(ua.BrowseResultMaskAll),
		})
	}
	r, err := call[*ua.BrowseResponse](ctx, b.channel, request)
	again := nodes
	if !b.shrink(err, len(nodes)) {
		if err := checkCount(err, func() int { return len(r.Results) }, len(nodes)); err != nil {
			return fmt.Errorf("browse: %w", err)
		}
		again = nil
		for i, result := range r.Results {
			if result.StatusCode == ua.StatusBadNoContinuationPoints && len(nodes) > 1 {
				again = append(again, nodes[i])
			} else if err := b.follow(ctx, nodes[i], result, each); err != nil {
				return err
			}
		}
	}
	for _, n := range again {
		if err := b.children(ctx, []*found{n}, each); err != nil {
			return err
		}
	}
	return nil
}

// follow goes through all parts of a node's result.
func (b *browser) follow(ctx context.Context, n *found, result *ua.BrowseResult,
	each func(*found, *ua.ReferenceDescription)) error {
	for count := 0; ; count += max(1, len(result.References)) {
		if isBad(result.StatusCode) {
			b.Unreadable = append(b.Unreadable, cmp.Or(n.path, n.id.String())+": "+status(result.StatusCode).name())
			return nil
		}
		for _, r := range result.References {
			if r.NodeID.ServerIndex != 0 {
				continue
			}
			if isProperty(r) {
				if n.properties == nil {
					n.properties = map[string]*ua.NodeID{}
				}
				n.properties[r.BrowseName.Name] = r.NodeID.NodeID
			}
			each(n, r)
		}
		if len(result.ContinuationPoint) == 0 {
			return nil
		}
		if count > nodesMax {
			return fmt.Errorf("browse %s: the node has more than %d references", n.id, nodesMax)
		}
		r, err := call[*ua.BrowseNextResponse](ctx, b.channel,
			&ua.BrowseNextRequest{ContinuationPoints: [][]byte{result.ContinuationPoint}})
		if err := checkCount(err, func() int { return len(r.Results) }, 1); err != nil {
			return fmt.Errorf("browse %s: %w", n.id, err)
		}
		result = r.Results[0]
	}
}

// row is a line of the point list.
type row struct {
	*found
	dataType                   *ua.NodeID
	kind, access, unit, states string
	min, max, omitted          string
	structure                  bool // it is omitted for that reason alone
}

// describe reads what the point list says of each variable, and writes the list.
func (b *browser) describe(ctx context.Context, variables []*found) error {
	type question struct {
		*ua.ReadValueID
		row *row
	}
	var questions []question
	rows := make([]row, len(variables))
	for i, v := range variables {
		rows[i].found = v
		for _, a := range []ua.AttributeID{ua.AttributeIDDataType, ua.AttributeIDUserAccessLevel, ua.AttributeIDValue} {
			questions = append(questions, question{attributeOf(v.id, a), &rows[i]})
		}
		for _, name := range []string{"EngineeringUnits", "EURange", "EnumStrings", "EnumValues"} {
			if node := v.properties[name]; node != nil {
				questions = append(questions, question{valueOf(node), &rows[i]})
			}
		}
	}
	err := b.read(ctx, len(questions), func(i int) *ua.ReadValueID { return questions[i].ReadValueID },
		func(i int, v *ua.DataValue, _ time.Time) error {
			if q := questions[i]; q.NodeID == q.row.id {
				q.row.setAttribute(q.AttributeID, v)
			} else {
				q.row.setProperty(v.Value.Value())
			}
			return nil
		})
	for i := 0; err == nil && i < len(rows); i++ {
		r := &rows[i]
		switch builtIn := builtInType(r.dataType); { // kind is empty while the value is bad
		case builtIn != ua.TypeIDNull:
			r.kind = cmp.Or(r.kind, typeName(builtIn))
		case r.structure && !r.hasMembers && r.dataType != nil && r.dataType.Namespace() != 0:
			err = b.describeStructure(ctx, r)
		case r.states == "" && r.dataType != nil && (r.kind == "Int32" || r.kind == ""):
			r.states, err = b.enumeration(ctx, r.dataType)
		}
	}
	if err != nil {
		return fmt.Errorf("read the variables' attributes: %w", err)
	}
	return b.list(rows)
}

// describeStructure lists a structure whose definition the server has.
func (b *browser) describeStructure(ctx context.Context, r *row) error {
	l, err := b.layoutOf(ctx, r.dataType, 0)
	if _, refused := rejected(err); refused {
		return nil
	}
	if err == nil && l.err == nil && l.builtIn == ua.TypeIDNull {
		r.kind, r.omitted = "Structure"+r.kind, ""
	}
	return err
}

func (r *row) setAttribute(attribute ua.AttributeID, v *ua.DataValue) {
	switch value := v.Value.Value(); attribute {
	case ua.AttributeIDDataType:
		r.dataType, _ = value.(*ua.NodeID)
	case ua.AttributeIDUserAccessLevel:
		if level, ok := value.(uint8); ok {
			if r.access = [...]string{"", "r", "w", "rw"}[level&3]; level&1 == 0 {
				r.omitted = "it is not readable"
			}
		}
	default: // a value that is bad or missing now may come later
		if r.kind = typeName(v.Value.Type()); v.Value.Has(ua.VariantArrayValues) {
			r.kind += "[]"
		}
		if v.Value.ArrayLength() > elementsMax {
			r.omitted = fmt.Sprintf("the array has more than %d elements", elementsMax)
		} else if kind := v.Value.Type(); value != nil && kind != ua.TypeIDVariant && typeName(kind) == "" {
			r.structure = kind == ua.TypeIDExtensionObject && r.omitted == ""
			r.omitted = "its type is not supported"
		}
	}
}

func (r *row) setProperty(value any) {
	if object, ok := value.(*ua.ExtensionObject); ok {
		value = object.Value
	}
	var states []string
	state := func(n int64, name *ua.LocalizedText) {
		if text := strings.TrimSpace(payload.CleanText(strings.ReplaceAll(name.Text, ";", ","))); text != "" {
			states = append(states, strconv.FormatInt(n, 10)+"="+text)
		}
	}
	switch v := value.(type) {
	case *ua.EUInformation:
		if unit := strings.TrimSpace(v.DisplayName.Text); checkText(unit, payload.UnitBytesMax) == nil {
			r.unit = unit
		}
	case *ua.Range:
		if v.Low < v.High && max(-v.Low, v.High) <= payload.NumberMax {
			r.min, r.max = strconv.FormatFloat(v.Low, 'g', -1, 64), strconv.FormatFloat(v.High, 'g', -1, 64)
		}
	case []*ua.LocalizedText:
		for i, name := range v {
			state(int64(i), name)
		}
	case *ua.EnumDefinition:
		for _, field := range v.Fields {
			state(field.Value, &ua.LocalizedText{Text: cmp.Or(field.DisplayName.Text, field.Name)})
		}
	case []*ua.ExtensionObject:
		for _, object := range v {
			if e, ok := object.Value.(*ua.EnumValueType); ok {
				state(e.Value, e.DisplayName)
			}
		}
	}
	if _, err := cell.ParseStates(strings.Join(states, ";")); err == nil {
		r.states = strings.Join(states, ";")
	}
}

// enumeration returns the states of a data type, or "" if it is no enumeration.
func (b *browser) enumeration(ctx context.Context, dataType *ua.NodeID) (string, error) {
	if states, ok := b.enumerations[dataType.String()]; ok {
		return states, nil
	}
	r := row{found: &found{id: dataType}}
	err := b.children(ctx, []*found{r.found}, func(*found, *ua.ReferenceDescription) {})
	source := attributeOf(dataType, ua.AttributeIDDataTypeDefinition) // newer servers may have only this
	if node := cmp.Or(r.properties["EnumValues"], r.properties["EnumStrings"]); node != nil {
		source = valueOf(node)
	}
	if err == nil {
		err = b.read(ctx, 1, func(int) *ua.ReadValueID { return source },
			func(_ int, v *ua.DataValue, _ time.Time) error {
				r.setProperty(v.Value.Value())
				return nil
			})
	}
	b.enumerations[dataType.String()] = r.states
	return r.states, err
}

// list leaves the column writable empty: allowing a write is the operator's decision.
func (b *browser) list(rows []row) error {
	lines, names := [][]string{columns}, map[string]bool{}
	covered := map[*found]bool{} // arrays whose points give each element
	for _, r := range rows {     // parents come first
		if covered[r.array] {
			covered[r.found] = true
			continue
		}
		covered[r.found] = r.omitted == "" && strings.HasSuffix(r.kind, "[]")
		if r.omitted != "" {
			b.Unsupported = append(b.Unsupported, r.path+": "+r.omitted)
			continue
		}
		lines = append(lines, []string{
			uniqueName(r.path, names), nodeText(r.id, *b.namespaces.Load()), r.kind, r.access, r.unit, r.states, "",
			r.min, r.max,
		})
	}
	var text bytes.Buffer
	err := csv.NewWriter(&text).WriteAll(lines)
	b.CSV, b.Points = text.Bytes(), len(lines)-1
	return err
}

// uniqueName keeps the end of a long path. A name must not begin a comment, or a formula in a spreadsheet.
func uniqueName(path string, taken map[string]bool) string {
	const suffixBytes = len("_100000")
	path = payload.CleanText(path)
	path = strings.ToValidUTF8(path[max(0, len(path)-pointNameBytesMax+suffixBytes):], "")
	path = cmp.Or(strings.TrimSpace(strings.TrimLeft(path, "#=+-@. ")), "value")
	name := path
	for n := 2; taken[name]; n++ {
		name = path + "_" + strconv.Itoa(n)
	}
	taken[name] = true
	return name
}
