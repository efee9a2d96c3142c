package views

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice/bridge/internal/query"
	"sluice/core/inventory"
	"sluice/core/payload"
)

const (
	// panelsMax limits the requests that one screen repeats.
	// Limit: Panels of a saved view.
	panelsMax = 24
	// titleMax is the most characters that fit above a panel.
	titleMax = 100
	// columns is the width of a view.
	columns = 4
)

var (
	kinds = []string{"chart", "value", "table", "map", "alerts", "picture"}
	// The page computes the ranges, in the browser's time zone.
	rangePattern = regexp.MustCompile(
		`^(|[1-9]\d{0,3}[hd]|today|yesterday|(last-)?(week|month|year)|\d{1,14}-\d{1,14})$`)
)

// View is a named set of panels. It is also the content of an exported file.
type View struct {
	Name string `json:"name"`
	// Select limits all panels. Only users who may see all of its devices can see the view.
	Select string  `json:"select,omitempty"`
	Range  string  `json:"range,omitempty"` // of the panels that have none
	Panels []Panel `json:"panels"`
}

// Panel is a part of a view. Show, By, Step and Compare are parameters of /api/v1/explore.
type Panel struct {
	Kind    string `json:"kind"`
	Title   string `json:"title,omitempty"`
	Select  string `json:"select,omitempty"`
	Measure string `json:"measure,omitempty"`
	Range   string `json:"range,omitempty"`
	Show    string `json:"show,omitempty"`
	By      string `json:"by,omitempty"`
	Step    string `json:"step,omitempty"`
	Compare string `json:"compare,omitempty"`
	Width   int    `json:"width"` // in quarters of the view
	// Picture is the id of an image of the view, and Values are shown on it.
	Picture string   `json:"picture,omitempty"`
	Values  []placed `json:"values,omitempty"`
}

func (v *View) validate() error {
	if v.Name = strings.TrimSpace(v.Name); v.Name == "" {
		return errors.New("name: it must not be empty")
	}
	if len(v.Panels) > panelsMax {
		return fmt.Errorf("it has %d panels, and the limit is %d: divide it into two views", len(v.Panels), panelsMax)
	}
	if err := checkShared("name", v.Name, v.Select, v.Range); err != nil {
		return err
	}
	if v.Select = strings.TrimSpace(v.Select); v.Panels == nil {
		v.Panels = []Panel{}
	}
	for i := range v.Panels {
		if err := v.Panels[i].validate(); err != nil {
			return fmt.Errorf("panel %d: %w", i+1, err)
		}
	}
	return nil
}

func (p *Panel) validate() error {
	switch {
	case !slices.Contains(kinds, p.Kind):
		return fmt.Errorf("kind: %q must be one of %s", payload.Abbreviate(p.Kind), strings.Join(kinds, ", "))
	case p.Width < 1 || p.Width > columns:
		return fmt.Errorf("width: %d must be from 1 to %d", p.Width, columns)
	case p.Measure == "" && (p.Kind == "chart" || p.Kind == "value"):
		return fmt.Errorf("measure: a %s needs one", p.Kind)
	}
	return errors.Join(
		p.validatePicture(), checkShared("title", p.Title, p.Select, p.Range), query.CheckChoice("show", p.Show),
		query.CheckChoice("by", p.By), query.CheckChoice("step", p.Step), query.CheckChoice("compare", p.Compare),
	)
}

// checkShared checks the fields that views and panels have.
func checkShared(field, title, selector, timeRange string) error {
	if n := utf8.RuneCountInString(title); n > titleMax {
		return fmt.Errorf("%s: it has %d characters, and the limit is %d", field, n, titleMax)
	}
	if !rangePattern.MatchString(timeRange) {
		return fmt.Errorf("range: %q must be hours or days such as 24h or 7d, or today, yesterday, week, month, year, "+
			"last-week, last-month or last-year", payload.Abbreviate(timeRange))
	}
	_, err := inventory.ParseSelector(selector)
	return err
}
