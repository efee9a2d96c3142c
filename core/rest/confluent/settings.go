package confluent

import (
	"errors"
	"maps"
	"net/http"
	"slices"

	"sluice/core/schema"
)

type configResponse struct {
	Level     schema.Compatibility `json:"compatibilityLevel,omitempty"`
	Normalize *bool                `json:"normalize,omitempty"`
}

type modeBody struct {
	Mode schema.Mode `json:"mode"`
}

// settings returns those that a GET shows: a subject's own ones, unless the defaults are requested too.
func (r *request) settings() (schema.Settings, error) {
	own, effective, err := r.registry.Settings(r.ctx, r.who, r.subject())
	if r.subject() == "" || r.flag("defaultToGlobal") {
		return effective, err
	}
	return own, err
}

func (r *request) config() (configResponse, error) {
	s, err := r.settings()
	if err == nil && s.Compatibility == "" && s.Normalize == nil {
		err = schema.Errorf(schema.CompatibilityNotSet,
			"Subject '%s' does not have subject-level compatibility configured", r.subject())
	}
	return configResponse{s.Compatibility, s.Normalize}, err
}

func getConfig(r *request) (any, error) { return r.config() }

func putConfig(r *request) (any, error) {
	var body map[string]any
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	c, out := schema.Configure{Subject: r.subject()}, map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(body)) {
		var err error
		switch flag, isFlag := body[name].(bool); {
		case body[name] == nil:
		case name == "compatibility" || name == "compatibilityLevel":
			level, _ := body[name].(string)
			c.Set.Compatibility, err = schema.ParseCompatibility(level)
			out["compatibility"] = c.Set.Compatibility
		case name == "normalize" && isFlag:
			c.Set.Normalize, out[name] = &flag, flag
		case !isEmpty(body[name]):
			err = schema.Errorf(http.StatusUnprocessableEntity, "The setting %.60q is not supported, or has a wrong "+
				"type: use compatibility (a level) and normalize (true or false).", name)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(out) == 0 {
		return nil, schema.Errorf(schema.InvalidCompatibility, "The request sets neither compatibility nor normalize.")
	}
	return out, r.registry.Configure(r.ctx, r.who, c)
}

// deleteConfig responds with the deleted configuration.
func deleteConfig(r *request) (any, error) {
	old, err := r.config()
	if rejected, ok := errors.AsType[*schema.Error](err); ok && rejected.Code == schema.CompatibilityNotSet {
		rejected.Code = schema.SubjectNotFound // as in Confluent's registry
	}
	if err != nil {
		return nil, err
	}
	return old, r.registry.Configure(r.ctx, r.who, schema.Configure{Subject: r.subject(), ResetConfig: true})
}

func (r *request) mode() (modeBody, error) {
	s, err := r.settings()
	if err == nil && s.Mode == "" {
		err = schema.Errorf(schema.ModeNotSet, "Subject '%s' does not have subject-level mode configured", r.subject())
	}
	return modeBody{s.Mode}, err
}

func getMode(r *request) (any, error) { return r.mode() }

func putMode(r *request) (any, error) {
	var body modeBody
	err := r.decode(&body)
	if err == nil {
		body.Mode, err = schema.ParseMode(string(body.Mode))
	}
	if err != nil {
		return nil, err
	}
	c := schema.Configure{Subject: r.subject(), Set: schema.Settings{Mode: body.Mode}, Force: r.flag("force")}
	return body, r.registry.Configure(r.ctx, r.who, c)
}

// deleteMode responds with the deleted mode.
func deleteMode(r *request) (any, error) {
	old, err := r.mode()
	if err != nil {
		return nil, err
	}
	return old, r.registry.Configure(r.ctx, r.who, schema.Configure{Subject: r.subject(), ResetMode: true})
}
