# Settings that .ci/lint and .ci/test share. Both scripts source this file.
#
# Compiling takes longer than most checks, so the code is compiled in only two ways: with the race detector, and with the flags
# of the released binary. A third set of flags would compile every package again.

: "${RELEASE_FLAGS:?run this script through make, which also applies the Badger patches}"

# The race detector needs cgo, and therefore a C compiler.
c_compiler=$(go env CC)
if command -v "${c_compiler%% *}" >/dev/null; then
	race_flag=-race race_cgo=1
else
	race_flag= race_cgo=0
fi

# Compilers and analyzers run faster if they collect garbage less often.
relaxed_gc='GOGC=400 GOMEMLIMIT=2GiB'

# These tools are separate modules, so that the main module does not require the clients of other stores, or apidiff. They do not
# use Badger, so their commands run with an empty GOFLAGS.
compare_module=internal/devtools/compare
apicompat_module=internal/devtools/apicompat

step=$PWD/.ci/step
