//! The CPU and memory that this process may use. Linux has limits for control groups, in two versions.

use std::{
    fs::read_to_string,
    path::{Path, PathBuf},
    thread::available_parallelism,
};

const GROUPS_ROOT: &str = "/sys/fs/cgroup";
const FIRST_VERSION_LIMIT: &str = "memory.limit_in_bytes";

/// How many cores this process may keep busy. A quota can be a fraction.
pub(crate) fn cores() -> Option<f64> {
    // This rounds a quota down, but not below 1.
    let whole = f64::from(u32::try_from(available_parallelism().ok()?.get()).ok()?);
    let quota = ControlGroups::own().and_then(|groups| groups.cpu_quota());
    Some(quota.filter(|quota| *quota < whole + 1.0).unwrap_or(whole))
}

/// The limit of this process's control group, or else the machine's memory, in bytes. `None` outside Linux.
pub(crate) fn memory_limit() -> Option<u64> {
    ControlGroups::own().and_then(|groups| groups.memory_limit()).into_iter().chain(machine_memory()).min()
}

/// The resident bytes of this process that no file backs. The kernel can drop the others. `None` outside Linux.
pub(crate) fn own_memory() -> Option<u64> {
    let status = read_to_string("/proc/self/status").ok()?;
    Some(status.split_once("RssAnon:")?.1.split_whitespace().next()?.parse::<u64>().ok()? * 1024)
}

/// Our systemd unit hides `/proc/meminfo`, so this asks the kernel.
fn machine_memory() -> Option<u64> {
    cfg_select! {
        target_os = "linux" => {
            let system = rustix::system::sysinfo();
            u64::try_from(u128::from(system.totalram) * u128::from(system.mem_unit)).ok()
        }
        _ => None,
    }
}

struct ControlGroups<'r> {
    root: &'r Path,
    /// The text of `/proc/self/cgroup`.
    memberships: String,
}

impl ControlGroups<'_> {
    fn own() -> Option<Self> {
        Some(Self { root: Path::new(GROUPS_ROOT), memberships: read_to_string("/proc/self/cgroup").ok()? })
    }

    fn cpu_quota(&self) -> Option<f64> {
        let quota = |folder: &Path| {
            let read = |name| read_to_string(folder.join(name)).ok();
            let first_version = || Some(read("cpu.cfs_quota_us")? + " " + &read("cpu.cfs_period_us")?);
            let text = read("cpu.max").or_else(first_version)?;
            // No quota is written as `max` or -1.
            let mut numbers = text.split_whitespace().map(|word| word.parse::<u32>().ok().map(f64::from));
            Some(numbers.next()?? / numbers.next()??)
        };
        self.folders("cpu").iter().filter_map(|folder| quota(folder)).reduce(f64::min)
    }

    fn memory_limit(&self) -> Option<u64> {
        let folders = self.folders("memory");
        // Above `memory.high`, the kernel throttles the process.
        let files = folders
            .iter()
            .flat_map(|folder| ["memory.max", "memory.high", FIRST_VERSION_LIMIT].map(|name| folder.join(name)));
        let limits = files.filter_map(|file| read_to_string(file).ok()?.trim().parse().ok());
        limits.chain(inherited_memory_limit(&folders)).min()
    }

    /// The folders of this process's group and then its ancestors. A container may see its own group as the root.
    fn folders(&self, controller: &str) -> Vec<PathBuf> {
        let mut folders = Vec::new();
        for (controllers, group) in self.memberships.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"))
        {
            let mount = match controllers {
                "" => self.root.to_owned(),
                _ if controllers.split(',').any(|name| name == controller) => self.root.join(controller),
                _ => continue,
            };
            folders.extend(Path::new(group).ancestors().map(|group| mount.join(group)));
        }
        folders
    }
}

/// Version 1 also names the limit of ancestors that a container does not see. This reads only the innermost group, since
/// the kernel sums the statistics of all groups below.
fn inherited_memory_limit(folders: &[PathBuf]) -> Option<u64> {
    let own = folders.iter().find(|folder| folder.join(FIRST_VERSION_LIMIT).exists())?;
    let statistics = read_to_string(own.join("memory.stat")).ok()?;
    statistics.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn limits(memberships: &str, files: &[(&str, &str)]) -> (Option<f64>, Option<u64>) {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        }
        let groups = ControlGroups { root: root.path(), memberships: memberships.to_owned() };
        (groups.cpu_quota(), groups.memory_limit())
    }

    #[test]
    fn lowest_limit_of_a_group_and_its_ancestors_counts_in_version_2() {
        let files = [
            ("pods/cpu.max", "150000 100000"),
            ("pods/game/cpu.max", "max 100000"),
            ("pods/memory.max", "900"),
            ("pods/game/memory.max", "400"),
            ("other/memory.max", "1"),
        ];
        assert_eq!(limits("0::/pods/game\n", &files), (Some(1.5), Some(400)));
        assert_eq!(limits("0::/\n", &[("cpu.max", "max 100000"), ("memory.max", "max")]), (None, None));
    }

    #[test]
    fn each_controller_has_its_own_group_in_version_1() {
        let files = [
            ("cpu/cpu.cfs_quota_us", "-1"),
            ("cpu/cpu.cfs_period_us", "100000"),
            ("cpu/a/cpu.cfs_quota_us", "25000"),
            ("cpu/a/cpu.cfs_period_us", "100000"),
            ("memory/a/memory.limit_in_bytes", "1"),
            ("memory/b/memory.limit_in_bytes", "400"),
        ];
        assert_eq!(limits("4:memory:/b\n3:cpuset:/c\n2:cpu,cpuacct:/a\n0::/\n", &files), (Some(0.25), Some(400)));
    }

    #[test]
    fn throttling_limit_counts_if_it_is_lower() {
        let limit = |max, high| limits("0::/game\n", &[("game/memory.max", max), ("game/memory.high", high)]).1;
        assert_eq!([limit("max", "400"), limit("400", "max"), limit("400", "900")], [Some(400); 3]);
    }

    #[test]
    fn limit_of_a_hidden_ancestor_counts_in_version_1() {
        let files = [
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/memory.stat", "cache 1\nhierarchical_memory_limit 400\nhierarchical_memsw_limit 900"),
        ];
        assert_eq!(limits("4:memory:/ecs/task/1f\n", &files).1, Some(400));
    }

    #[test]
    fn container_finds_its_limit_at_the_root() {
        assert_eq!(limits("4:memory:/docker/1f\n", &[("memory/memory.limit_in_bytes", "400")]), (None, Some(400)));
    }
}
