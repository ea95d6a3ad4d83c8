package console

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

type overviewPage struct {
	status
	Charts []chart
}

func (l *load) overview(s *source, _ *http.Request) (overviewPage, error) {
	now, err := s.status()
	if err != nil {
		return overviewPage{}, err
	}
	if l.begin(now.Status) { // the page does not wait for the metrics: its next refresh shows them
		s.work.Go(func() { l.add(time.Now(), s.scrape(now.Nodes)) })
	}
	return overviewPage{now, l.charts()}, nil
}

// scrape returns the counters of the nodes that are alive.
func (s *source) scrape(nodes []adminapi.Node) map[string]counters {
	ctx, cancel := context.WithTimeout(s.life, fleet.AskTime)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	out := map[string]counters{}
	for _, n := range nodes {
		if !n.Alive || n.AdminAddr == "" {
			continue
		}
		wg.Go(func() {
			var found counters
			if text, err := adminapi.MetricsPage.Get(ctx, s.fleet.Client(n.AdminAddr)); err == nil {
				found = parseCounters(string(text))
			}
			mu.Lock()
			defer mu.Unlock()
			out[n.Name] = found
		})
	}
	wg.Wait()
	return out
}
