package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Changing a cluster link needs the permission to manage both the cluster and the affected topics.
func (c *Console) linkRoutes() []route {
	return []route{
		jsonRoute("GET /api/links", viewCluster, c.listLinks),
		jsonRoute("POST /api/links", manageCluster, c.createLink),
		jsonRoute("DELETE /api/links/{link}", manageCluster, c.onLink(deleteLink)).on(c.linkBasis),
		jsonRoute("POST /api/links/{link}/promote", manageCluster, c.onLink(promoteCopies)).on(c.linkBasis),
		jsonRoute("POST /api/links/{link}/pause", manageCluster, c.onLink(pauseCopies)),
		jsonRoute("POST /api/links/{link}/resume", manageCluster, c.onLink(resumeCopies)).on(c.linkBasis),
		jsonRoute("POST /api/links/{link}/restart", manageCluster, c.onLink(restartCopies)).on(c.linkBasis),
		jsonRoute("POST /api/links/{link}/back", manageCluster, c.onLink(linkBack)),
		jsonRoute("POST /api/links/{link}/check", manageCluster, c.onLink(verifyCopies)),
	}
}

var errLinkState = fault{http.StatusConflict, "LINK_STATE"}

// linkProblem gives the errors of package links their status.
func linkProblem(err error) error {
	_, refused := errors.AsType[*links.Refusal](err)
	_, waited := errors.AsType[*links.NotReady](err)
	_, missing := errors.AsType[*links.Missing](err)
	switch {
	case refused, waited, errors.Is(err, links.ErrUnsupported):
		return errLinkState.with("%s", asSentence(err))
	case missing:
		return errNotFound.with("%s", asSentence(err))
	}
	return err
}

func asSentence(err error) string {
	text := []rune(err.Error())
	if strings.HasPrefix(err.Error(), "th") || strings.HasPrefix(err.Error(), "a ") || strings.HasPrefix(err.Error(), "nothing") { // not a name
		text[0] = unicode.ToUpper(text[0])
	}
	return string(text)
}

// linkView is the status of a link, with the number of partitions in place of their list.
type linkView struct {
	*links.Status
	Topics []copyLine `json:"topics"`
}

type copyLine struct {
	links.Topic
	Partitions int `json:"partitions"`
}

func (c *Console) listLinks(r *call) (any, error) {
	names, err := links.List(r.ctx, c.client)
	supported := !errors.Is(err, links.ErrUnsupported)
	if err != nil && supported {
		return nil, err
	}
	list := []linkView{}
	for _, name := range names {
		l, err := links.Open(r.ctx, c.client, name)
		if _, deleted := errors.AsType[*links.Missing](err); deleted {
			continue
		}
		if err != nil {
			return nil, err
		}
		s, err := l.Status(r.ctx)
		if err != nil {
			return nil, err
		}
		list = append(list, r.visibleOf(s))
	}
	return map[string]any{"supported": supported, "links": list}, nil
}

// visibleOf leaves out the topics and groups that the user may not see.
func (r *call) visibleOf(s *links.Status) linkView {
	itself := func(name string) string { return name }
	v := linkView{s, []copyLine{}}
	for _, t := range visible(r, viewTopic, s.Topics, func(t links.Topic) string { return t.Topic }) {
		v.Topics = append(v.Topics, copyLine{t, len(t.Partitions)})
	}
	s.Left = visible(r, viewTopic, s.Left, itself)
	s.Writers = visible(r, viewTopic, s.Writers, func(w links.Writer) string { return w.Topic })
	s.Groups = visible(r, viewGroup, s.Groups, func(g links.Group) string { return g.Group })
	for i := range s.Groups {
		s.Groups[i].Topics = visible(r, viewTopic, s.Groups[i].Topics, itself)
	}
	return v
}

// createLink takes key stores as text only: the console reads no files for a browser.
func (c *Console) createLink(r *call) (any, error) {
	var request struct {
		Name   string     `json:"name"`
		Config settingMap `json:"config"`
		DryRun bool       `json:"dryRun"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	settings, ignored, err := links.Settings(map[string]string(request.Config))
	if err != nil {
		return nil, errInvalid.with("%v", err)
	}
	// The patterns may match any name.
	if err := r.require(manageTopic, ""); err != nil {
		return nil, err
	}
	if err := r.require(manageGroup, ""); err != nil && settings[kafka.LinkGroups] != "" {
		return nil, err
	}
	defer c.changed()
	_, err = links.Create(r.ctx, c.client, request.Name, settings, request.DryRun)
	response := struct {
		Ignored []string `json:"ignored"`
		warningsResponse
	}{Ignored: append([]string{}, ignored...)}
	if strings.TrimSpace(settings[kafka.LinkTopics]) == "" {
		response.Warnings = []string{"the link names no topics, so it copies none until you link topics back, " +
			"or add some with `millrace link alter --topics`; the console cannot edit a link"}
	}
	return response, linkProblem(err)
}

// onLink makes an operation of a function on the link that the path names.
func (c *Console) onLink(do func(*call, *links.Link) (any, error)) operation {
	return func(r *call) (any, error) {
		l, err := links.Open(r.ctx, c.client, r.PathValue("link"))
		if err != nil {
			return nil, linkProblem(err)
		}
		defer c.changed()
		response, err := do(r, l)
		return response, linkProblem(err)
	}
}

// linkTopics is the part of a request that names topics. An empty list means all topics of the link, and needs the right on all topics.
type linkTopics struct {
	Topics []string `json:"topics"`
}

// decodeTopics reads a request that has linkTopics in it, and checks a right on them.
func (r *call) decodeTopics(request any, named *linkTopics, n need) error {
	if err := r.decode(request); err != nil {
		return err
	}
	if len(named.Topics) == 0 {
		return r.require(n, "")
	}
	for _, topic := range named.Topics {
		if err := r.require(n, topic); err != nil {
			return err
		}
	}
	return nil
}

// copyDecision is what matters of a copy for a promotion, a truncation or a restart. Its lag may change meanwhile.
type copyDecision struct {
	Stopped     bool
	MaxTruncate int64 `json:"Cut"`
}

// linkBasis has the source of a link, and the copies that the parameter topic names, or all.
func (c *Console) linkBasis(r *call) (basis, error) {
	l, err := links.Open(r.ctx, c.client, r.PathValue("link"))
	if err != nil {
		return basis{}, linkProblem(err)
	}
	s, err := l.Status(r.ctx, r.URL.Query()["topic"]...)
	if err != nil {
		return basis{}, linkProblem(err)
	}
	fixed := struct {
		Source, SourceID string
		Copies           map[string]copyDecision
	}{s.Source, s.SourceID, map[string]copyDecision{}}
	for _, t := range s.Topics {
		if t.State != links.NotCopied {
			fixed.Copies[t.Topic] = copyDecision{t.State == links.Stopped, t.MaxTruncate}
		}
	}
	return basis{what: "The link " + l.Name, shown: r.visibleOf(s), fixed: fixed}, nil
}

func deleteLink(r *call, l *links.Link) (any, error) { return emptyResponse{}, l.Delete(r.ctx) }

func promoteCopies(r *call, l *links.Link) (any, error) {
	var request struct {
		linkTopics
		Force             bool `json:"force"`
		IgnoreMembers     bool `json:"ignoreMembers"`
		IgnoreGroups      bool `json:"ignoreGroups"`
		IgnoreSchemas     bool `json:"ignoreSchemas"`
		IgnoreProducerIDs bool `json:"ignoreProducerIds"`
		IgnoreUnchecked   bool `json:"ignoreUnchecked"`
		DryRun            bool `json:"dryRun"`
	}
	if err := r.decodeTopics(&request, &request.linkTopics, manageTopic); err != nil {
		return nil, err
	}
	choice := links.Choice{Topics: request.Topics, Force: request.Force, IgnoreMembers: request.IgnoreMembers, IgnoreGroups: request.IgnoreGroups,
		IgnoreSchemas: request.IgnoreSchemas, IgnoreProducerIDs: request.IgnoreProducerIDs, IgnoreUnchecked: request.IgnoreUnchecked}
	if request.DryRun {
		return l.Plan(r.ctx, choice)
	}
	return l.Promote(r.ctx, choice, callTimeout/3, nil)
}

func pauseCopies(r *call, l *links.Link) (any, error) {
	var request linkTopics
	if err := r.decodeTopics(&request, &request, manageTopic); err != nil {
		return nil, err
	}
	return emptyResponse{}, l.Pause(r.ctx, request.Topics)
}

func resumeCopies(r *call, l *links.Link) (any, error) {
	var request struct {
		linkTopics
		MaxTruncate int64 `json:"cut"`
	}
	if err := r.decodeTopics(&request, &request.linkTopics, manageTopic); err != nil {
		return nil, err
	}
	return emptyResponse{}, l.Resume(r.ctx, request.Topics, request.MaxTruncate)
}

func restartCopies(r *call, l *links.Link) (any, error) {
	var request linkTopics
	if err := r.decodeTopics(&request, &request, manageTopic); err != nil {
		return nil, err
	}
	if len(request.Topics) == 0 {
		return nil, errInvalid.with("A restart deletes records, so it needs the names of the topics.")
	}
	return emptyResponse{}, l.Restart(r.ctx, request.Topics)
}

func linkBack(r *call, l *links.Link) (_ any, err error) {
	var request struct {
		linkTopics
		MaxTruncate int64 `json:"cut"`
		DryRun      bool  `json:"dryRun"`
	}
	if err := r.decodeTopics(&request, &request.linkTopics, manageTopic); err != nil {
		return nil, err
	}
	var returns []links.Return
	if request.DryRun {
		returns, err = l.PlanBack(r.ctx, request.Topics)
	} else {
		returns, err = l.Back(r.ctx, request.Topics, request.MaxTruncate)
	}
	return map[string]any{"topics": returns}, err
}

func verifyCopies(r *call, l *links.Link) (any, error) {
	var request linkTopics
	if err := r.decodeTopics(&request, &request, viewTopic); err != nil {
		return nil, err
	}
	results := []links.Verified{}
	findings, err := l.Verify(r.ctx, request.Topics, func(v links.Verified) { results = append(results, v) }, nil)
	if errors.Is(r.ctx.Err(), context.DeadlineExceeded) {
		return nil, errTimeout.with("The comparison takes longer than the console waits. `millrace link verify %s` has no limit.", l.Name)
	}
	findings = slices.DeleteFunc(findings, func(f links.Finding) bool { return !f.Blocks }) // notes name groups that the user may not view
	return map[string]any{"topics": results, "findings": append([]links.Finding{}, findings...)}, err
}

// requireForLinkKeys checks the right to manage the cluster where settings of a topic would link it, promote it, or cut it.
func (r *call) requireForLinkKeys(keys []string) error {
	if slices.ContainsFunc(keys, func(key string) bool { return key == kafka.TopicLink || strings.HasPrefix(key, kafka.TopicLink+".") }) {
		return r.require(manageCluster, "")
	}
	return nil
}
