#!/bin/sh
# Builds the release files in dist/: build_dist.sh PYTHON DEBIAN_PYTHON. Use `make dist`.
#
# Everything else is built from the source archive, in which all files have fixed times and modes.
# The result therefore does not depend on how the checkout was created, or on its generated files.
set -eu
python=$1
debian_python=$2

SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)} || {
    echo "make dist: cannot read the date of the last commit." \
        "Hint: outside a Git checkout, set SOURCE_DATE_EPOCH to that date in seconds." >&2
    exit 1
}
export SOURCE_DATE_EPOCH TZ=UTC LC_ALL=C.UTF-8
umask 022

result=$PWD/dist
work=$PWD/build/dist
rm -rf "$result" "$work"
mkdir -p "$work/source"

echo "make dist: building the source archive"
"$python" -m hatchling build --target sdist --directory "$work/files"
cd "$work/source"
tar --extract --strip-components=1 --no-same-owner --file ../files/*.tar.gz

echo "make dist: building the wheel and the bill of materials"
"$python" -m hatchling build --target wheel --directory ../files
"$python" tools/sbom.py ../files/supvisors.cdx.json
echo "make dist: building the Debian package"
"$debian_python" -I tools/build_deb.py ../files/*.whl
echo "make dist: building the Java client"
mvn --batch-mode --quiet --file clients/java/pom.xml package -Dmaven.test.skip \
    -Dproject.build.outputTimestamp="$SOURCE_DATE_EPOCH"
cp dist/*.deb clients/java/target/supvisors-client-*.jar ../files

cd ../files
sha256sum -- * >../SHA256SUMS
mv ../SHA256SUMS .
mv "$work/files" "$result"
echo "make dist: these files are now in dist/:"
cat "$result/SHA256SUMS"
