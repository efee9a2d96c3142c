package decode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"time"

	"github.com/itchyny/gojq"

	"sluice/core/payload"
)

const (
	// jqStepsMax limits a program's work on one message. Unlike a time limit, it gives the same result on every machine
	// and for every replay. A typical program takes a few hundred steps.
	// Limit: Steps of a jq program for one message.
	jqStepsMax = 2_000_000
	// jqTimeMax stops a program whose steps are slow, such as one that copies a large array in each.
	// Limit: Run time of a jq program for one message.
	jqTimeMax = 5 * time.Second
	// jqClockSteps is the number of steps between two checks of the time.
	jqClockSteps = 256
)

var (
	errJQSteps = fmt.Errorf("the jq program exceeded the limit of %d steps", jqStepsMax)
	errJQTime  = fmt.Errorf("the jq program exceeded the time limit of %v", jqTimeMax)
)

// program is a compiled jq program. It cannot read files or the environment.
type program struct{ code *gojq.Code }

func compileProgram(text string) (*program, error) {
	query, err := gojq.Parse(text)
	if err != nil {
		return nil, err
	}
	variables := []gojq.CompilerOption{gojq.WithVariables([]string{"$topic", "$headers", "$_budget"})}
	code, err := gojq.Compile(query, slices.Concat(guardSizes(query), byteFunctions(), variables)...)
	return &program{code}, err
}

// run returns the program's outputs for in.Document.
func (p *program) run(in *payload.Input) ([]payload.Node, error) {
	headers := make(map[string]any, len(in.Headers))
	for _, h := range in.Headers {
		headers[h.Key] = payload.CleanText(string(h.Value))
	}
	limit := &stepLimit{Context: context.Background(), deadline: time.Now().Add(jqTimeMax)}
	outputs := p.code.RunWithContext(limit, toJQ(in.Document), in.Source, headers, new(float64(jqGrowthMax)))
	var c converter
	var documents []payload.Node
	for v, more := outputs.Next(); more; v, more = outputs.Next() {
		if err, failed := v.(error); failed {
			if halt, ok := errors.AsType[*gojq.HaltError](err); ok && halt.Value() == nil {
				break
			}
			return nil, fmt.Errorf("jq: %.300s", payload.CleanText(err.Error()))
		}
		if documents = append(documents, c.node(v, 0)); c.err != nil {
			return nil, fmt.Errorf("jq: invalid output: %w", c.err)
		}
	}
	return documents, nil
}

// stepLimit is a context that ends after a number of steps. It relies on gojq calling Done once for each step.
type stepLimit struct {
	context.Context
	deadline time.Time
	steps    int
	err      error
}

var closed = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

func (l *stepLimit) Done() <-chan struct{} {
	if l.steps++; l.steps > jqStepsMax {
		l.err = errJQSteps
	} else if l.steps%jqClockSteps == 0 && time.Now().After(l.deadline) {
		l.err = errJQTime
	}
	if l.err != nil {
		return closed
	}
	return nil
}

func (l *stepLimit) Err() error { return l.err }

func toJQ(n *payload.Node) any {
	switch n.Shape {
	case payload.Null, payload.Invalid:
		return nil
	case payload.Object:
		object := make(map[string]any, len(n.Children))
		for i := range n.Children {
			object[payload.CleanText(n.Children[i].Key)] = toJQ(&n.Children[i])
		}
		return object
	case payload.Array:
		array := make([]any, len(n.Children))
		for i := range n.Children {
			array[i] = toJQ(&n.Children[i])
		}
		return array
	}
	f, _ := n.Value.Float()
	switch n.Value.Kind() {
	case payload.Text:
		return payload.CleanText(n.Value.String())
	case payload.Boolean:
		return f != 0
	case payload.Integer:
		if i, err := strconv.Atoi(n.Value.Numeral()); err == nil {
			return i
		}
		i, _ := new(big.Int).SetString(n.Value.Numeral(), 10)
		return i
	}
	return f
}

// converter turns the outputs of one run into documents, within the limits of one message.
type converter struct {
	fields int
	err    error
}

func (c *converter) node(v any, depth int) payload.Node {
	if c.fields++; c.fields > payload.FieldsMax {
		c.err = payload.ErrTooManyFields
	} else if depth > payload.DepthMax {
		c.err = payload.ErrTooDeep
	}
	if c.err != nil {
		return payload.Node{}
	}
	n := payload.Node{Shape: payload.Scalar}
	switch v := v.(type) {
	case map[string]any:
		n.Shape = payload.Object
		for _, key := range slices.Sorted(maps.Keys(v)) {
			child := c.node(v[key], depth+1)
			child.Key = key
			n.Children = append(n.Children, child)
		}
	case []any:
		n.Shape = payload.Array
		for i := 0; i < len(v) && c.err == nil; i++ {
			n.Children = append(n.Children, c.node(v[i], depth+1))
		}
	case string:
		n.Value = payload.String(v)
	case bool:
		n.Value = payload.Bool(v)
	case int:
		n.Value = payload.Int(int64(v))
	case float64:
		n.Value = payload.Float(v)
	case *big.Int, json.Number:
		n.Value, _ = payload.ParseNumber(fmt.Sprint(v))
	default:
		n.Shape = payload.Null
	}
	return n
}
