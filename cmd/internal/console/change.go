package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// maxForm limits the body of a form in bytes.
const maxForm = 8 << 20

// A change has three steps at one URL: a form, the dry run that the form posts to, and the confirmation, which posts
// the values of the dry run again. The last two make the same plan, but only the confirmation applies it.
type change struct {
	Title, Section string
	Fields         fields
	plan           func(*planner, context.Context, url.Values) (*plan, error)
}

// field is an input of a form. Parameters that are not fields come from the URL.
type field struct {
	Name, Label, Hint string
	// Lines makes it a text area, Choices a selection, and Check a check box.
	Lines, Check bool
	Choices      []string
	// Formats adds a selection with the name NAME-format.
	Formats []string
}

type fields []field

// flagName finds the flags in a message that vtopctl shares.
var flagName = regexp.MustCompile(`--[a-z-]+`)

// inTheirWords replaces the flags in a text with the labels of the fields that have their names.
func (all fields) inTheirWords(text string) string {
	return flagName.ReplaceAllStringFunc(text, func(flag string) string {
		if i := slices.IndexFunc(all, func(f field) bool { return "--"+f.Name == flag }); i >= 0 {
			return "“" + all[i].Label + "”"
		}
		return flag
	})
}

func (c change) inItsWords(problem *adminapi.Error) *adminapi.Error {
	if problem == nil {
		return nil
	}
	return &adminapi.Error{Message: c.Fields.inTheirWords(problem.Message), Hint: c.Fields.inTheirWords(problem.Hint)}
}

// planner makes the plans of all changes.
type planner struct {
	source *source
	client *kafkaClient
	drills *drills
	shell  shell
}

// plan is the result of a dry run.
type plan struct {
	// Effects says in sentences what would happen. Table has details, with its header first.
	Effects []string
	Table   [][]string
	// Command is the vtopctl command that does the same.
	Command string
	// Confirm, if set, is a name that the operator must type, because something is destroyed or interrupted.
	Confirm string
	// Subject identifies the thing to change, if its name could pass to another one after the dry run.
	Subject string
	// Basis is what else must be as in the dry run.
	Basis string
	// takePassword, if set, receives the password that the confirmation asks for, before apply is called.
	takePassword func(string) error
	// apply returns the page that shows the result.
	apply func(context.Context) (string, error)
}

// NeedsPassword makes the page ask for a password twice.
func (p *plan) NeedsPassword() bool { return p.takePassword != nil }

// caveat is the error of a change that was made, but about which the operator must read a warning.
type caveat string

func (c caveat) Error() string { return string(c) }

// typable returns a name for plan.Confirm, or a word in the place of a name that a page can't show as it is typed.
func typable(name string) string {
	if !plain.Safe(name) || name == "" || input.Trim(name) != name || strings.Contains(name, "  ") {
		return "confirm"
	}
	return name
}

// basisOf returns a short plan.Basis for values that may be long.
func basisOf(values ...any) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%#v", values)))
}

func (p *plan) say(format string, args ...any) {
	p.Effects = append(p.Effects, fmt.Sprintf(format, args...))
}

// quote adds lines that vtopctl prints too. An empty one is left out.
func (p *plan) quote(lines ...string) {
	for _, line := range lines {
		if word, _, _ := strings.Cut(line, " "); word != "" && !strings.ContainsAny(word, "./=") { // not a name
			line = strings.ToUpper(line[:1]) + line[1:]
		}
		if line != "" {
			p.say("%s.", line)
		}
	}
}

// shortened limits the table to one page.
func (p plan) shortened() *plan {
	if more := len(p.Table) - 1 - pageSize; more > 0 {
		p.Table = append(p.Table[:pageSize+1:pageSize+1], []string{"and " + count(int64(more)) + " more"})
	}
	return &p
}

type changePage struct {
	change
	// Subject names what the URL has selected.
	Subject string
	// Action is the URL of the change, and Back that of the page that it comes from.
	Action, Back string
	Form         url.Values
	Plan         *plan
	Problem      *adminapi.Error
	Offers       []offer
	// Caveat is set once the change is made. Back then leads to its result.
	Caveat caveat
	// cluster is called when the page is rendered, so that the form and the page's header agree.
	cluster func() clusterName
}

// Origin is the value of the form's field "cluster".
func (p changePage) Origin() string { return p.cluster().origin() }

// ClusterName is shown next to the button that applies the change.
func (p changePage) ClusterName() string { return p.cluster().Name }

// changer leads a browser through the steps of a change.
type changer struct {
	source    *source
	renderer  *renderer
	planner   *planner
	mayChange func() bool
	// alone has an item while a change runs that needs much memory.
	alone chan struct{}
}

func (ch *changer) change(w http.ResponseWriter, r *http.Request) {
	c, ok := changes[r.PathValue("name")]
	if !ok {
		ch.renderer.fail(w, "", adminapi.Errorf(adminapi.CodeNotFound, "page %s not found", r.URL.Path))
		return
	}
	if !ch.mayChange() {
		ch.renderer.fail(w, c.Section, adminapi.Errorf(adminapi.CodeNotAllowed, "this console is read-only").
			WithHint("start it without --read-only, and with a certificate that has the role admin"))
		return
	}
	p := changePage{change: c, Action: r.URL.RequestURI(), Form: r.URL.Query(), cluster: ch.source.identity.clusterName}
	p.Subject = cmp.Or(p.Form.Get("group"), p.Form.Get("node"),
		strings.TrimSuffix(p.Form.Get("topic")+"/"+p.Form.Get("range"), "/"))
	if c.Section == "access" { // the topic and the group of an ACL are only values of its form
		p.Subject = p.Form.Get("user")
	}
	p.Back = pageBefore(r.PathValue("name"), c.Section, p.Form)
	if r.Method == http.MethodPost || len(c.Fields) == 0 { // the plans without a form only read
		r.Body = http.MaxBytesReader(w, r.Body, maxForm)
		confirmed, err := p.readForm(r)
		if ch.source.cache.forget(); err == nil {
			err = ch.source.askID()
		}
		if err == nil {
			if err := ch.source.identity.checkOrigin(p.Form, confirmed); err != nil {
				ch.renderer.fail(w, c.Section, err) // without the form, so that a second click does nothing
				return
			}
		}
		var next string
		if err == nil {
			next, err = ch.step(r, &p, confirmed)
		}
		if warning, isMade := errors.AsType[caveat](err); isMade {
			p.Caveat, p.Back, p.Plan, p.Fields = warning, next, nil, nil
		} else if p.Problem, p.Offers = c.inItsWords(problemOf(err)), offersFor(err); err == nil && next != "" {
			http.Redirect(w, r, next, http.StatusSeeOther)
			return
		}
	}
	ch.renderer.render(w, http.StatusOK, c.Section, "change", p)
}

// pageBefore returns the page of the thing that the URL of a change names.
func pageBefore(name, section string, params url.Values) string {
	switch {
	case name == "produce":
		return link("/records", "topic", params.Get("topic"))
	case name == "create-user", params.Has("user"):
		return "/users"
	case section == "access":
		return "/access"
	}
	for _, page := range [][2]string{{"group", "/group"}, {"offset", "/record"}, {"range", "/range"},
		{"topic", "/topic"}} {
		if params.Has(page[0]) && name != "create" && name != "undelete" {
			return page[1] + "?" + params.Encode()
		}
	}
	return "/" + strings.TrimPrefix(section, "overview")
}

// readForm puts the values of a request into p.Form.
func (p *changePage) readForm(r *http.Request) (confirmed bool, err error) {
	if err := r.ParseForm(); err != nil {
		return false, invalid("the form can't be read: %v", err)
	}
	switch confirmed = r.PostForm.Has("planned"); {
	case confirmed:
		p.Form, err = url.ParseQuery(r.PostForm.Get("planned"))
	case r.PostForm.Has("offer"):
		var offered url.Values
		if p.Form, err = url.ParseQuery(r.PostForm.Get("values")); err == nil {
			offered, err = url.ParseQuery(r.PostForm.Get("offer"))
			maps.Copy(p.Form, offered)
		}
	case r.Method == http.MethodPost:
		for _, f := range p.Fields {
			if f.Check { // a browser sends nothing for a box that is not ticked
				p.Form.Del(f.Name)
			}
		}
		maps.Copy(p.Form, r.PostForm)
	}
	if err != nil {
		return false, invalid("the form can't be read: %v", err)
	}
	return confirmed, nil
}

// step makes the plan. If the request confirms it, step applies it and returns the next page.
func (ch *changer) step(r *http.Request, p *changePage, confirmed bool) (next string, err error) {
	name := r.PathValue("name")
	if err := cmp.Or(p.Fields.checkForm(name, r.URL.Query()), p.Fields.checkForm(name, p.Form)); err != nil {
		return "", err
	}
	if name == "resend" || name == "redeliver" { // see maxResend
		select {
		case ch.alone <- struct{}{}:
			defer func() { <-ch.alone }()
		case <-r.Context().Done():
			return "", r.Context().Err()
		}
	}
	// A change continues if the browser leaves.
	ctx, cancel := context.WithTimeout(ch.source.life, fleet.AskLong)
	defer cancel()
	planned, err := p.plan(ch.planner, ctx, p.Form)
	if err != nil {
		return "", err
	}
	p.Plan = planned.shortened()
	switch typed := input.Trim(r.PostForm.Get("confirm")); {
	case !confirmed:
		return "", nil
	case r.PostForm.Get("subject") != planned.Subject:
		return "", invalid("the name belongs to something else than in the dry run: nothing was changed")
	case r.PostForm.Has("confirm") != (planned.Confirm != ""), r.PostForm.Get("basis") != planned.Basis:
		return "", invalid("the dry run is out of date, so nothing was changed: check this new one")
	case typed != planned.Confirm:
		return "", invalid("%q is not %s: nothing was changed", typed, planned.Confirm)
	}
	if planned.NeedsPassword() {
		if r.PostForm.Get("password") != r.PostForm.Get("password-again") {
			return "", invalid("the passwords differ: nothing was changed")
		} else if err := planned.takePassword(r.PostForm.Get("password")); err != nil {
			return "", err
		}
	}
	defer ch.source.cache.forget()
	return planned.apply(ctx)
}

// once makes a call that must not be repeated.
func once[Req, Resp any](ctx context.Context, s *source, route adminapi.Route[Req, Resp], req Req) (Resp, error) {
	return route.Call(ctx, s.fleet.Ready(ctx), req)
}

// calling returns the apply of a plan that makes one call.
func calling[Req, Resp any](s *source, route adminapi.Route[Req, Resp], req Req,
	next string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		_, err := once(ctx, s, route, req)
		return next, err
	}
}

// shell writes the commands that pages show, with the flags of the Config.
type shell struct{ adminFlags, kafkaFlags []string }

// command returns a line for a shell or nothing. flags has names and values; a flag with an empty value is left out.
func (sh shell) command(verb string, args []string, flags ...string) string {
	if strings.Contains(strings.Join(slices.Concat(args, flags), ""), "\x00") {
		return "" // no argument of a program can have it
	}
	var names, options []string
	for _, arg := range args {
		names = append(names, display.ShellWord(arg))
	}
	for flag := range slices.Chunk(flags, 2) {
		if strings.HasPrefix(flag[1], "-") { // it must not look like another flag
			options = append(options, "--"+flag[0]+"="+display.ShellWord(flag[1]))
		} else if flag[1] != "" {
			options = append(options, "--"+flag[0], display.ShellWord(flag[1]))
		}
	}
	options = append(options, sh.adminFlags...)
	if verb == "drill" || verb == "topic consume" || strings.HasPrefix(verb, "topic produce") {
		options = append(options, sh.kafkaFlags...)
	}
	words := slices.Concat(names, options)
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat(options, []string{"--"}, names)
	}
	return strings.Join(append([]string{"vtopctl", verb}, words...), " ")
}
