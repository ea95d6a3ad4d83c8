package schemas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/vtop-log/vtop/cmd/internal/recordview"
)

// Confluent's registry has contexts, and each counts its own ids. The subject ":.linked:orders-value" is in the context
// ".linked". For a subject without such a prefix, the registry tries the default context, and then the others.

// contextOf returns the prefix of a subject, or "".
func contextOf(subject string) string {
	if name, _, found := strings.Cut(strings.TrimPrefix(subject, ":"), ":"); found && strings.HasPrefix(subject, ":.") {
		return ":" + name + ":"
	}
	return ""
}

func withoutContext(subject string) string { return subject[len(contextOf(subject)):] }

// inContextOf returns the subject that a reference means.
func inContextOf(parent, subject string) string {
	if contextOf(subject) != "" {
		return subject
	}
	return contextOf(parent) + subject
}

// lookup names the schema of a record. subject is the usual one of its topic.
type lookup struct {
	recordview.Ref
	subject string
}

// byID asks for the id under the subject, as Confluent's clients do. A schema may also be under another subject, such
// as the name of its type, and a login may have rights only for that one. So it then asks without one.
func (r *Registry) byID(ctx context.Context, l lookup) (e entry, asked string, err error) {
	for _, asked = range slices.Compact([]string{l.subject, contextOf(l.subject)}) {
		e, err = r.schema(sr.WithParams(ctx, sr.Subject(asked)), "/schemas/ids/"+strconv.Itoa(l.ID))
		if !errors.Is(err, errNotFound) && !errors.Is(err, recordview.ErrRegistryAuth) {
			break
		}
	}
	return e, asked, err
}

// byRef returns a record's schema, with a subject that has the context for its references. doubt is a note for the
// user if the id may belong to another context.
func (r *Registry) byRef(ctx context.Context, l lookup) (e entry, doubt string, err error) {
	if l.GUID != "" {
		if e, err = r.schema(ctx, "/schemas/guids/"+l.GUID); err == nil && len(e.References) > 0 {
			e.Subject, err = r.contextOfGUID(ctx, l)
		}
		return e, "", err
	}
	e, asked, err := r.byID(ctx, l)
	usual := func(subject string) bool { return withoutContext(subject) == withoutContext(l.subject) }
	if err != nil || l.subject == "" || usual(e.Subject) {
		return e, "", err
	}
	several := r.mayHaveContexts(ctx)
	if e.Subject == "" && (several || len(e.References) > 0) {
		var subjects []string // older registries don't name the subject next to the schema
		if subjects, err = r.subjectsOf(ctx, l.ID, asked); len(subjects) > 0 {
			e.Subject = subjects[max(0, slices.IndexFunc(subjects, usual))]
		} else if len(e.References) == 0 {
			err = nil // only the note depends on it
		}
	}
	if several && !usual(e.Subject) && !r.inContext {
		doubt = fmt.Sprintf("the registry does not confirm that %s is in %s, so it may be from the wrong "+
			"context; to choose one, add /contexts/NAME to the registry's URL", l.Ref, l.subject)
	}
	e.Subject = inContextOf(asked, e.Subject)
	return e, doubt, err
}

// mayHaveContexts is also true if the registry does not answer. Only a note depends on it.
func (r *Registry) mayHaveContexts(ctx context.Context) bool {
	contexts, err := get(ctx, r, "/contexts", func([]string) bool { return true })
	return len(contexts) > 1 || errors.Is(err, errOutage) || errors.Is(err, recordview.ErrRegistryAuth)
}

// place is a context that has a GUID, and the id that it has there.
type place struct {
	Context string `json:"context"`
	ID      int    `json:"id"`
}

// contextOfGUID prefers the context in which the subject has the schema. A GUID is a hash, so several may have it.
func (r *Registry) contextOfGUID(ctx context.Context, l lookup) (string, error) {
	places, err := optional[place](ctx, r, "/schemas/guids/"+l.GUID+"/ids")
	if len(places) == 0 || len(places) > 1 && (r.inContext || contextOf(l.subject) != "") {
		return l.subject, err
	}
	prefix := func(p place) string { return strings.TrimPrefix(":"+p.Context+":", ":.:") }
	for i := 0; len(places) > 1 && i < min(len(places), maxReferences); i++ {
		subject := prefix(places[i]) + l.subject
		if subjects, err := r.subjectsOf(ctx, places[i].ID, subject); err != nil || slices.Contains(subjects, subject) {
			return subject, err
		}
	}
	return prefix(places[0]), nil
}

// subjectsOf returns the subjects that have the schema which byID finds.
func (r *Registry) subjectsOf(ctx context.Context, id int, asked string) (subjects []string, _ error) {
	path := "/schemas/ids/" + strconv.Itoa(id) + "/versions"
	versions, err := optional[entry](sr.WithParams(ctx, sr.Subject(asked), sr.ShowDeleted), r, path)
	for _, v := range versions {
		subjects = append(subjects, v.Subject)
	}
	return subjects, err
}

// optional returns a list that not every registry offers, and not every login may read. Only an outage is an error.
func optional[T entry | place](ctx context.Context, r *Registry, path string) ([]T, error) {
	list, err := get(ctx, r, path, func([]T) bool { return true })
	if err != nil && ctx.Err() == nil && !errors.Is(err, errOutage) {
		return nil, nil
	}
	return list, err
}
