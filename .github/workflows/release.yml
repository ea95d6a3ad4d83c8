# A tag such as v0.7.0 pushes the image, and drafts a release with the files of "make release".
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/ci.yml

  release:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Go takes the version from the tags
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - run: sudo apt-get update && sudo apt-get install -y buildah skopeo
      - run: make release
      - name: Check that the programs have the tag as their version
        run: diff <(bin/static/vtopd --version) <(echo "vtopd version $GITHUB_REF_NAME")
      - name: Push the image
        env:
          TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          skopeo login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
          skopeo copy --all "oci-archive:bin/release/vtop_${version}_oci.tar" "docker://ghcr.io/${GITHUB_REPOSITORY,,}:$version"
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: |
          gh release create "$GITHUB_REF_NAME" --prerelease="$PRERELEASE" --draft --verify-tag --title "vtop ${GITHUB_REF_NAME#v}" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)." bin/release/*
