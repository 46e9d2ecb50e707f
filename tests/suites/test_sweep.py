"""What a killed test leaves is removed, and nothing else. These tests need root."""

import os
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from sweep import CGROUPS, loop_devices

SWEEP = [sys.executable, "-B", Path(__file__).with_name("sweep.py")]
FREEZER = CGROUPS / "freezer" if (CGROUPS / "freezer").exists() else CGROUPS
# A test in the middle of a backup: a detached pod in a frozen cgroup, and a frozen volume.
BACKUP = """
ip netns add pontoon-test-$$-0
cd $TMPDIR
mkdir volume
truncate -s 8M image
mke2fs -qt ext4 image
mount $(losetup --find --show image) volume
fsfreeze --freeze volume
setsid touch volume/file >/dev/null &
setsid sleep 600 >/dev/null &
group=$0/pontoon-test-$$/pod
mkdir -p $group
echo $! >$group/cgroup.procs
if [ -e $group/freezer.state ]; then echo FROZEN >$group/freezer.state; else echo 1 >$group/cgroup.freeze; fi
echo $TMPDIR /proc/$! /run/netns/pontoon-test-$$-0 $0/pontoon-test-$$
exec sleep 600
"""


class Sweep(unittest.TestCase):
    def interrupt(self, script, send):
        with subprocess.Popen([*SWEEP, "sh", "-ec", script, FREEZER], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, process_group=0) as run:
            paths = [Path(word) for word in run.stdout.readline().split()]
            self.assertTrue(paths and all(map(Path.exists, paths)), paths or run.stderr.read())
            send(run.pid)
            self.assertRegex(run.stderr.read(), "^Removed what the tests left")
        self.assertEqual(list(filter(Path.exists, paths)) + loop_devices(paths[0]), [])
        return run.returncode

    def test_ctrl_c_during_a_backup_leaves_nothing(self):
        self.assertEqual(self.interrupt(BACKUP, lambda pid: os.killpg(pid, signal.SIGINT)), 130)

    def test_sigterm_reaches_the_command_and_the_cgroup_of_what_it_ends_goes(self):
        script = "group=$0/pontoon-test-$$; mkdir $group; echo $$ >$group/cgroup.procs; echo $(mktemp) $group; exec sleep 600"
        self.assertEqual(self.interrupt(script, lambda pid: os.kill(pid, signal.SIGTERM)), 143)

    def test_the_exit_code_is_that_of_the_command_and_not_of_an_orphan(self):
        script = "orphan=$(sh -c 'sleep 0.1 & echo $!'); while [ -e /proc/$orphan ]; do :; done; exit 3"
        self.assertEqual(subprocess.call([*SWEEP, "sh", "-c", script], timeout=60), 3)

    def test_the_source_of_a_bind_mount_keeps_its_files_and_mounts(self):
        script = """
        cd $0
        mount --bind --make-shared . $0 && cd $0
        mkdir inner && mount -t tmpfs none inner && touch file inner/file
        scratch=$("$@" sh -ec 'mkdir "$TMPDIR/host path"; mount --rbind . "$TMPDIR/host path"; echo $TMPDIR')
        test ! -e $scratch && ls file inner/file
        """
        source = self.enterContext(tempfile.TemporaryDirectory())
        done = subprocess.run(["unshare", "--mount", "sh", "-ec", script, source, *SWEEP], capture_output=True, text=True, check=False)
        self.assertEqual(done.stdout.split(), ["file", "inner/file"], done.stderr)

    def test_the_network_namespace_of_a_running_test_stays(self):
        name = f"pontoon-test-{os.getpid()}-0"
        subprocess.check_call(["ip", "netns", "add", name])
        self.addCleanup(subprocess.call, ["ip", "netns", "delete", name])
        subprocess.check_call([*SWEEP, "true"])
        self.assertTrue(Path("/run/netns", name).exists())
