package child

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const roleVariable = "TEST_ROLE"

// TestMain also plays the parent and the child. The parent leaves out Linux's own signal, as on macOS.
func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "parent":
		cmd := inRole("child")
		cmd.Stdout = os.Stdout
		if err := startWithLifeline(cmd); err != nil {
			panic(err)
		}
		_ = cmd.Wait()
	case "child":
		ctx := UntilParentEnds(context.Background())
		if ctx.Done() == nil {
			fmt.Println("independent")
			return
		}
		fmt.Println("watching")
		select {
		case <-ctx.Done():
			fmt.Println("stopping")
		case <-time.After(time.Minute):
		}
	default:
		m.Run()
	}
}

func inRole(role string) *exec.Cmd {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleVariable+"="+role)
	return cmd
}

func TestLifeline_StopsTheChildOfAKilledParent(t *testing.T) {
	parent := inRole("parent")
	out, err := parent.StdoutPipe()
	if err == nil {
		err = parent.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer parent.Wait()
	lines := bufio.NewScanner(out)
	for _, want := range []string{"watching", "stopping"} {
		if lines.Scan(); lines.Text() != want {
			t.Errorf("the child prints %q, want %q", lines.Text(), want)
		}
		_ = parent.Process.Kill()
	}
}

func TestLifeline_OtherInputsAreIgnored(t *testing.T) {
	piped, wrapped := inRole("child"), inRole("child")
	piped.Stdin = strings.NewReader("")
	wrapped.Env = append(wrapped.Env, LifelineVariable+"=1")
	for name, cmd := range map[string]*exec.Cmd{"a pipe from a shell": piped, "/dev/null from a wrapper": wrapped} {
		if out, err := cmd.Output(); err != nil || string(out) != "independent\n" {
			t.Errorf("%s: the child prints %q (%v), want independent", name, out, err)
		}
	}
}
