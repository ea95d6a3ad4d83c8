package standin

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

func (p *pod) dir(name ...string) string {
	return filepath.Join(p.Dir, "pods", p.Metadata.UID, filepath.Join(name...))
}

// prepareVolumes creates the pod's volumes, and updates those that are projected.
func (p *pod) prepareVolumes() (err error) {
	for _, v := range p.Spec.Volumes {
		if p.dirs[v.Name] == "" {
			if p.dirs[v.Name], err = p.attach(v); err != nil {
				return err
			}
		}
		if v.Projected != nil {
			if err := p.project(v.Name, v.Projected); err != nil {
				return err
			}
		}
	}
	return nil
}

// attach returns a directory that belongs to root and to the pod's fsGroup.
func (p *pod) attach(v volume) (string, error) {
	dir := p.dir("volumes", v.Name)
	if v.PersistentVolumeClaim != nil {
		claim, err := get[object](p.API, p.path("persistentvolumeclaims", v.PersistentVolumeClaim.ClaimName))
		if err != nil {
			return "", err
		}
		dir = p.volumeDir(claim.Metadata)
	} else if v.EmptyDir == nil && v.Projected == nil {
		return "", fmt.Errorf("volume %s: the stand-in has only claims, emptyDir and projected", v.Name)
	}
	return dir, errors.Join(os.MkdirAll(dir, 0o700), os.Chown(dir, 0, p.Spec.SecurityContext.FSGroup),
		os.Chmod(dir, 0o775|fs.ModeSetgid))
}

// project writes files as a kubelet does: each is a link through ..data, which is replaced in one step.
func (p *pod) project(name string, from *projection) error {
	files := map[string]string{}
	for _, s := range from.Sources {
		if err := p.collect(s, files); err != nil {
			return err
		}
	}
	if maps.Equal(files, p.projected[name]) {
		return nil
	}
	dir, version := p.dirs[name], fmt.Sprint("..", time.Now().UnixNano())
	err := os.Mkdir(filepath.Join(dir, version), 0o755)
	for file, content := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, version, file), []byte(content), from.DefaultMode))
		_ = os.Symlink("..data/"+file, filepath.Join(dir, file)) // it exists after the first version
	}
	p.projected[name] = files
	return errors.Join(err, os.Symlink(version, dir+"/..new"), os.Rename(dir+"/..new", dir+"/..data"))
}

func (p *pod) collect(s source, files map[string]string) (err error) {
	if s.ServiceAccountToken != nil {
		files[s.ServiceAccountToken.Path], err = p.accountToken()
		return err
	}
	from, data := s.DownwardAPI, p.fields()
	if s.Secret != nil {
		from = s.Secret
		data, err = p.secret(from.Name)
	} else if s.ConfigMap != nil {
		var found struct{ Data map[string]string }
		found, err = get[struct{ Data map[string]string }](p.API, p.path("configmaps", s.ConfigMap.Name))
		from, data = s.ConfigMap, found.Data
	}
	if err != nil && !(from.Optional && errors.Is(err, fs.ErrNotExist)) {
		return err
	}
	if len(from.Items) == 0 {
		maps.Copy(files, data)
	}
	for _, item := range from.Items {
		if content, ok := data[item.Key+item.FieldRef.FieldPath]; ok {
			files[item.Path] = content
		} else if !from.Optional {
			return fmt.Errorf("%s has no key %s", from.Name, item.Key)
		}
	}
	return nil
}

func (p *pod) secret(name string) (map[string]string, error) {
	found, err := get[struct{ Data map[string][]byte }](p.API, p.path("secrets", name))
	data := map[string]string{}
	for key, value := range found.Data {
		data[key] = string(value)
	}
	return data, err
}

func (p *pod) accountToken() (string, error) {
	if p.token != "" {
		return p.token, nil
	}
	issued, err := decode[struct{ Status struct{ Token string } }](
		p.API.send(http.MethodPost, p.path("serviceaccounts", p.Spec.ServiceAccountName)+"/token", "{}"))
	p.token = issued.Status.Token
	return p.token, err
}

// fields is the downward API.
func (p *pod) fields() map[string]string {
	fields := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": p.Metadata.Namespace,
		"metadata.uid": p.Metadata.UID, "status.podIP": p.ip}
	for label, value := range p.Metadata.Labels {
		fields["metadata.labels['"+label+"']"] = value
	}
	return fields
}
