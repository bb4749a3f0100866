package ecosystem

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// scriptsOf returns the Lua scripts in the source of a module, by the name of their variable or their file.
func scriptsOf(t *testing.T, module string) map[string]string {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	require.NoError(t, err)
	scripts := map[string]string{}
	require.NoError(t, filepath.WalkDir(strings.TrimSpace(string(dir)), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".lua") {
			source, err := os.ReadFile(path)
			scripts[filepath.Base(path)] = string(source)
			return err
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		name := ""
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.ValueSpec:
				name = node.Names[0].Name
			case *ast.BasicLit:
				if source, _ := strconv.Unquote(node.Value); strings.Contains(source, "redis.call(") {
					scripts[name] = source
				}
			}
		}
		return err
	}))
	return scripts
}

// Run it with -v for the verdict on each script.
func TestScriptsOfLibrariesAreJudgedByTheirSources(t *testing.T) {
	const pop, noPop, byReplies, mayTake = "pop", "no pop", "judged by its replies", "pop until it returns a number"
	for module, want := range map[string]map[string]string{
		"github.com/bsm/redislock":           {"obtain.lua": byReplies, "release.lua": mayTake, "refresh.lua": noPop, "pttl.lua": noPop},
		"github.com/go-redis/redis_rate/v10": {"allowN": byReplies, "allowAtMost": byReplies},
		"github.com/ulule/limiter/v3":        {"luaIncrScript": noPop, "luaPeekScript": noPop},
		"github.com/hibiken/asynq":           {"dequeueCmd": pop, "enqueueCmd": noPop, "forwardCmd": mayTake, "listMessagesCmd": noPop},
	} {
		verdicts := map[string]string{}
		for name, source := range scriptsOf(t, module) {
			judge, eval := new(command.Judge), redis.NewCmd(t.Context(), "eval", source, 0)
			first := judge.Call(eval)
			judge.NoteReply(first, []byte(":1\r\n"))
			switch traits := judge.Call(eval).Traits; {
			case traits&command.Pop != 0:
				verdicts[name] = pop
				require.Contains(t, want, name, "a script of %s is a pop", module)
			case first.Traits&command.Pop != 0:
				verdicts[name] = mayTake
			case traits.DelaysClose():
				verdicts[name] = byReplies
			default:
				verdicts[name] = noPop
			}
			t.Logf("%s %s: %s", module, name, verdicts[name])
		}
		require.Subset(t, verdicts, want, module)
	}
}
