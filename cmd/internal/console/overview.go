package console

import (
	"net/http"
	"slices"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

type overviewPage struct {
	status
	Load loadCharts
}

func showOverview(s *source, _ *http.Request) (p overviewPage, err error) {
	if p.status, err = s.status(); err != nil {
		return p, err
	}
	if members := slices.DeleteFunc(slices.Clone(p.Nodes), isGone); len(members) > 0 {
		p.Load = chartsOf(s.loadsOf(p.status, members), true, time.Now())
	}
	return p, nil
}

func isGone(n adminapi.Node) bool { return n.State == "gone" }
