package registry

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

func (r *Registry) config(c *call) (any, error) {
	if c.flag("defaultToGlobal") {
		return c.s.ConfigInScope(c.subject, format.Level(r.cfg.Compatibility)), nil
	}
	config := c.s.Config(c.subject)
	if config == nil {
		if c.subject != "" {
			return nil, errNoSubjectConfig.with("Subject '%s' does not have subject-level compatibility configured", c.subject)
		}
		config = new(state.Config)
	}
	response := *config
	if response.CompatibilityLevel == "" {
		response.CompatibilityLevel = c.s.ConfigInScope(c.subject, format.Level(r.cfg.Compatibility)).CompatibilityLevel
	}
	return response, nil
}

func (r *Registry) putConfig(c *call) (any, error) {
	var response *configFields
	err := r.asLeader(c, func(s *state.Snapshot) (records []state.Record, err error) {
		response, records, err = updateConfig(s, c.subject, c.body)
		return records, err
	})
	return response, err
}

func (r *Registry) deleteConfig(c *call) (any, error) {
	old, err := r.config(c)
	if err != nil {
		return nil, subjectNotFound(c.subject)
	}
	return old, r.asLeader(c, func(s *state.Snapshot) ([]state.Record, error) {
		if isReadOnly(s, c.subject) {
			return nil, readOnly(c.subject)
		}
		return []state.Record{state.SetConfig(c.subject, nil)}, nil
	})
}

// modeResponse is a mode, in requests and answers.
type modeResponse struct {
	Mode *string `json:"mode,omitempty"`
}

func (r *Registry) mode(c *call) (any, error) {
	mode := c.s.Mode(c.subject)
	if c.flag("defaultToGlobal") || mode == "" && c.subject == "" {
		if mode = c.s.ModeInScope(c.subject); r.log.link(c.ctx) != "" {
			mode = "READONLY"
		}
	}
	if mode == "" {
		return nil, errNoSubjectMode.with("Subject '%s' does not have subject-level mode configured", c.subject)
	}
	return modeResponse{&mode}, nil
}

func (r *Registry) putMode(c *call) (any, error) {
	var request modeResponse
	if err := json.Unmarshal(c.body, &request); err != nil {
		return nil, errUnprocessable.with("the mode cannot be read: %v", err)
	}
	mode := ""
	if request.Mode != nil {
		if mode = strings.ToUpper(*request.Mode); !slices.Contains(modes, mode) {
			return nil, errInvalidMode.with("Invalid mode. Valid values are READWRITE, READONLY, IMPORT and FORWARD.")
		}
		if mode == "FORWARD" && c.subject != "" {
			return nil, errInvalidMode.with("Forward mode only supported on global level")
		}
	}
	return request, r.asLeader(c, func(s *state.Snapshot) ([]state.Record, error) {
		return r.updateMode(s, c.subject, mode, c.flag("force"))
	})
}

func (r *Registry) deleteMode(c *call) (any, error) {
	var old modeResponse
	if mode := c.s.Mode(c.subject); mode != "" {
		old.Mode = &mode
	} else if c.subject != "" && !c.flag("recursive") {
		return nil, subjectNotFound(c.subject)
	} else if c.subject == "" {
		mode := state.ReadWrite
		old.Mode = &mode
	}
	return old, r.asLeader(c, func(s *state.Snapshot) ([]state.Record, error) {
		if r.cfg.FixedModes {
			return nil, errNotPermitted.with("Mode changes are not allowed")
		}
		records := []state.Record{state.SetMode(c.subject, "")}
		if context, subject := state.Split(c.subject); subject == "" && c.flag("recursive") {
			for _, within := range s.ModesWithin(context) {
				records = append(records, state.SetMode(within, ""))
			}
		}
		return records, nil
	})
}

func (r *Registry) listContexts(c *call) (any, error) {
	prefix := c.URL.Query().Get("contextPrefix")
	contexts := slices.DeleteFunc(c.s.Contexts(), func(context string) bool { return !strings.HasPrefix(context, prefix) })
	return page(c, contexts), nil
}

func (r *Registry) deleteContext(c *call) (any, error) {
	context := strings.Trim(c.PathValue("subject"), ":")
	return nothing{}, r.asLeader(c, func(s *state.Snapshot) ([]state.Record, error) {
		if s.Has(state.Join(context, ""), true) {
			return nil, errContextNotEmpty.with("The specified context '%s' is not empty.", context)
		}
		return []state.Record{state.SetContext(context, false)}, nil
	})
}

func (r *Registry) clusterIDs(*call) (any, error) {
	return map[string]any{"id": "", "scope": map[string]any{
		"path": []string{}, "clusters": map[string]string{"kafka-cluster": r.clusterID, "schema-registry-cluster": r.cfg.Group},
	}}, nil
}
