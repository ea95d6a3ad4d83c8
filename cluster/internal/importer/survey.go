package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Survey says what a move from a source would involve. It changes nothing.
func (s *Service) Survey(ctx context.Context, req adminapi.ImportSettings) (*adminapi.ImportPlan, error) {
	selection, err := imports.Select(req.Topics, req.Exclude)
	if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	client, meta, err := s.connect(ctx, req.ImportSource)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	v := &survey{plan: plan{st: s.cfg.Machine.State(), selection: selection, meta: meta, out: &adminapi.ImportStart{}},
		client: client, imported: &fsm.Import{Cluster: meta.Cluster, Topics: req.Topics, Exclude: req.Exclude},
		result: &adminapi.ImportPlan{SourceCluster: meta.Cluster, Topics: []adminapi.PlannedTopic{},
			Groups: []adminapi.PlannedGroup{}, Users: []string{}}}
	for i := range v.st.Imports() {
		if i.Cluster == meta.Cluster { // its copies are no obstacle
			v.imported.Name, v.out.Name = i.Name, i.Name
		}
	}
	for _, step := range []func(context.Context) error{v.topics, v.clients} {
		if err := step(ctx); err != nil {
			return nil, imports.Explain(err)
		}
	}
	v.rules(ctx, "ACL", "copy-acls", ACLs)
	v.rules(ctx, "quota", "copy-quotas", Quotas)
	v.result.Notes = append(v.result.Notes, s.differences(ctx, client, meta, v.found)...)
	v.rest(ctx)
	v.result.Obstacles = append([]adminapi.Reason{}, reasonsOf(v.failures)...)
	return v.result, nil
}

// survey is one run of Survey.
type survey struct {
	plan
	client   *imports.Source
	imported *fsm.Import
	failures []failure
	result   *adminapi.ImportPlan
}

func (v *survey) remark(subject, message, hint string) {
	v.result.Notes = append(v.result.Notes, adminapi.Reason{Subject: subject, Message: message, Hint: hint})
}

func (v *survey) remarkOn(subject string, err error) {
	e := imports.Explain(err)
	v.remark(subject, e.Message, e.Hint)
}

func (v *survey) refuse(subject string, err error) {
	if err != nil {
		v.failures = append(v.failures, failure{subject, err})
	}
}

func (v *survey) topics(ctx context.Context) error {
	if err := v.find(ctx, v.client, v.imported); err != nil {
		return err
	}
	v.failures = v.sortOut()
	v.refuse("this cluster", requireMoves(v.st))
	for _, note := range v.out.Notes {
		v.remark("topics", note, "")
	}
	sizes, err := v.client.Sizes(ctx)
	v.failures = append(v.failures, hiddenTopics(v.meta, imports.Uncopied(v.st, v.imported, "", maps.Keys(sizes)))...)
	for _, m := range v.found {
		bytes, known := sizes[m.Name]
		if !known || err != nil {
			bytes = adminapi.Unknown
		}
		v.result.Topics = append(v.result.Topics, adminapi.PlannedTopic{Name: m.Name, Ranges: len(m.Leaders), Bytes: bytes,
			Compacted: topicconfig.Parse(m.settings).Compact})
	}
	return nil
}

func (v *survey) clients(ctx context.Context) error {
	q := imports.Query{Cluster: v.meta.Cluster, AllGroups: true}
	for _, m := range v.found {
		q.Topics = append(q.Topics, m.Name)
	}
	before, now, err := viewTwice(ctx, v.client, q, func(*imports.View) {})
	if err != nil {
		return err
	}
	var open []string
	for r, ends := range now.Ends {
		if earlier := before.Ends[r]; ends.Err == nil && earlier.Stable < earlier.End && earlier.Stable == ends.Stable {
			open = append(open, fmt.Sprint(r, " at ", ends.Stable))
		}
	}
	if slices.Sort(open); len(open) > 0 {
		v.remark(phrase.UpTo(10, open), "a transaction has been open for five seconds or more, and holds the copy back",
			"if it stays, find and abort it with kafka-transactions find-hanging")
	}
	v.readSamples(ctx, now)
	v.refuse("the list of groups", now.Unlisted)
	var unjoined []string
	for _, id := range slices.Sorted(maps.Keys(now.Groups)) {
		g := now.Groups[id]
		if g.Streams {
			v.remarkOn("group "+id, imports.ErrStreamsProtocol)
		}
		topics := slices.DeleteFunc(g.Reads(), func(name string) bool { return !v.selection.Has(name) })
		if v.refuse("group "+id, g.Err); len(topics) > 0 {
			v.refuse("group "+id, imports.CheckPortable(v.st, now, id, v.selection.Has))
			v.result.Groups = append(v.result.Groups, adminapi.PlannedGroup{Group: id, Topics: topics,
				Clients: append([]string{}, g.Clients...)})
			if imports.IsUnseen(g) {
				unjoined = append(unjoined, id)
			}
		}
	}
	v.result.Notes = append(v.result.Notes, imports.NoteUnseen(unjoined)...)
	return nil
}

func (v *survey) rules(ctx context.Context, noun, command string, read Rules) {
	switch p, err := read(ctx, v.client, v.st, v.st.Moves().Of(v.imported.Name)); {
	case errors.Is(err, kerr.SecurityDisabled):
	case err != nil:
		v.remarkOn(noun+"s", err)
	case len(p.Added)+len(p.Skipped) > 0:
		v.remark(noun+"s", fmt.Sprintf("%s can be copied, and %d cannot", phrase.Counted(len(p.Added), noun),
			len(p.Skipped)), "after the start, see vtopctl import "+command+" --dry-run")
	}
}

// rest names what no command carries over.
func (v *survey) rest(ctx context.Context) {
	users, err := v.client.Users(ctx)
	for _, name := range users {
		if _, exists := v.st.Access().User(name); !exists {
			v.result.Users = append(v.result.Users, name)
		}
	}
	if err != nil {
		v.remarkOn("users", err)
	} else if len(v.result.Users) > 0 {
		v.remark("users", "the passwords of "+phrase.UpTo(20, v.result.Users)+" cannot be copied",
			"create them with vtopctl user create")
	}
	listed, _ := v.client.Admin().ListTransactions(ctx, nil, nil) // since Kafka 3.0, and only those that the login sees
	if len(listed) > 0 {
		v.remark("transactions", "these ids start again here: "+phrase.SomeOf(listed.TransactionalIDs()),
			"stop their applications before the cut-over; Flink needs a savepoint whose transactions are committed")
	}
	if next := v.st.NextProducerID(); next > 1 && next < imports.NextProducerID(v.st.Cluster().ID) {
		v.remark("producers", "this cluster has given out producer ids that the source may use too",
			"restart each producer when it moves: after a mere change of DNS, its records can be dropped as duplicates")
	}
	v.remark("never copied", "passwords, delegation tokens, the settings of brokers and groups, and the placement of "+
		"replicas", "")
}
