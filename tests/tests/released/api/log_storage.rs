//! `raft_actor::log_storage`.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor::consensus::{DirectoryId, Entries, GroupId, HardState, Log, LogIndex, LogPosition, LogWrite, NodeId};
use raft_actor::log_storage::contract::Model;
use raft_actor::log_storage::disk::{Disk, DiskFile, Lock, RealDisk};
use raft_actor::log_storage::sim_disk::{Happened, Keep, Loss, SimDisk, Synced};
use raft_actor::log_storage::{
    DataDirectory, GroupWrite, Identity, LogCounts, LogError, LogReader, LogStorage, MemoryLog, RecoveredGroup, Wal,
    WalOptions,
};
use raft_actor::transport::Incarnation;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{any, take};

fn compile_check_of_model() {
    Model::write(any::<&mut Model>(), any::<&[GroupWrite]>());
    let _: (LogPosition, LogPosition) = Model::bounds(any::<&Model>(), any::<GroupId>());
    let _: Model = Model::of(any::<&mut dyn LogStorage>());
    Model::assert_same(any::<&Model>(), any::<&mut dyn LogStorage>());
    Model::assert_readable(any::<&Model>(), any::<&dyn LogReader>());
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Model>();
}

fn compile_check_of_check() {
    raft_actor::log_storage::contract::check(any::<fn(usize) -> MemoryLog>());
}

fn compile_check_of_commands() {
    let _: Entries = raft_actor::log_storage::contract::commands(any::<u64>(), any::<RangeInclusive<u64>>());
}

fn compile_check_of_disk() {
    #[derive(Debug)]
    struct Mine;
    impl Disk for Mine {
        fn create_directory(&self, _: &Path) -> std::io::Result<()> {
            any()
        }
        fn list(&self, _: &Path) -> std::io::Result<Vec<String>> {
            any()
        }
        fn create(&self, _: &Path) -> std::io::Result<Box<dyn DiskFile>> {
            any()
        }
        fn open(&self, _: &Path) -> std::io::Result<Box<dyn DiskFile>> {
            any()
        }
        fn rename(&self, _: &Path, _: &Path) -> std::io::Result<()> {
            any()
        }
        fn remove(&self, _: &Path) -> std::io::Result<()> {
            any()
        }
        fn sync_directory(&self, _: &Path) -> std::io::Result<()> {
            any()
        }
        fn lock(&self, _: &Path) -> std::io::Result<Option<Box<dyn Lock>>> {
            any()
        }
    }
    let _: std::io::Result<()> = <Mine as Disk>::create_directory(any::<&Mine>(), any::<&Path>());
    let _: std::io::Result<Vec<String>> = <Mine as Disk>::list(any::<&Mine>(), any::<&Path>());
    let _: std::io::Result<Box<dyn DiskFile>> = <Mine as Disk>::create(any::<&Mine>(), any::<&Path>());
    let _: std::io::Result<Box<dyn DiskFile>> = <Mine as Disk>::open(any::<&Mine>(), any::<&Path>());
    let _: std::io::Result<()> = <Mine as Disk>::rename(any::<&Mine>(), any::<&Path>(), any::<&Path>());
    let _: std::io::Result<()> = <Mine as Disk>::remove(any::<&Mine>(), any::<&Path>());
    let _: std::io::Result<()> = <Mine as Disk>::sync_directory(any::<&Mine>(), any::<&Path>());
    let _: std::io::Result<Option<Box<dyn Lock>>> = <Mine as Disk>::lock(any::<&Mine>(), any::<&Path>());
    let _: bool = <Mine as Disk>::takes_no_time(any::<&Mine>());
}

fn compile_check_of_disk_file() {
    #[derive(Debug)]
    struct Mine;
    impl DiskFile for Mine {
        fn length(&self) -> std::io::Result<u64> {
            any()
        }
        fn read_at(&self, _: &mut [u8], _: u64) -> std::io::Result<usize> {
            any()
        }
        fn write_at(&self, _: &[u8], _: u64) -> std::io::Result<()> {
            any()
        }
        fn sync_data(&self) -> std::io::Result<()> {
            any()
        }
    }
    let _: std::io::Result<u64> = <Mine as DiskFile>::length(any::<&Mine>());
    let _: std::io::Result<usize> = <Mine as DiskFile>::read_at(any::<&Mine>(), any::<&mut [u8]>(), any::<u64>());
    let _: std::io::Result<()> = <Mine as DiskFile>::write_at(any::<&Mine>(), any::<&[u8]>(), any::<u64>());
    let _: std::io::Result<()> = <Mine as DiskFile>::sync_data(any::<&Mine>());
}

fn compile_check_of_lock() {
    #[derive(Debug)]
    struct Mine;
    impl Lock for Mine {}
}

fn compile_check_of_real_disk() {
    let RealDisk = RealDisk;
    fn is<T: Clone + Copy + Default + Send + Sync + Disk + Debug>() {}
    is::<RealDisk>();
}

fn compile_check_of_sim_disk() {
    let _: SimDisk = SimDisk::new(any::<u64>());
    let _: SimDisk = SimDisk::in_no_time(any::<SimDisk>());
    let _: SimDisk = SimDisk::fork(any::<&SimDisk>());
    let _: Arc<dyn Disk> = SimDisk::process(any::<&SimDisk>());
    SimDisk::kill_process(any::<&SimDisk>());
    SimDisk::kill_process_after(any::<&SimDisk>(), any::<u32>());
    let _: bool = SimDisk::has_died_of_order(any::<&SimDisk>());
    let _: Loss = SimDisk::crash_machine(any::<&SimDisk>());
    let _: Loss = SimDisk::crash_machine_keeping(any::<&SimDisk>(), any::<Keep>());
    SimDisk::wipe(any::<&SimDisk>());
    SimDisk::fail_next_sync(any::<&SimDisk>());
    SimDisk::fail_sync_after(any::<&SimDisk>(), any::<u32>());
    SimDisk::fail_next_read(any::<&SimDisk>());
    SimDisk::clear_orders(any::<&SimDisk>());
    SimDisk::set_room(any::<&SimDisk>(), any::<Option<u64>>());
    let _: bool = SimDisk::flip_bit(any::<&SimDisk>(), any::<&Path>(), any::<u64>(), any::<u8>());
    let _: Vec<PathBuf> = SimDisk::files(any::<&SimDisk>());
    let _: Option<u64> = SimDisk::with_durable(any::<&SimDisk>(), any::<&Path>(), any::<fn(&[u8]) -> u64>());
    let _: u64 = SimDisk::bytes(any::<&SimDisk>());
    let _: u64 = SimDisk::version(any::<&SimDisk>());
    let _: Synced = SimDisk::synced_since(any::<&SimDisk>(), any::<u64>());
    let _: Happened = SimDisk::happened(any::<&SimDisk>());
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<SimDisk>();
}

fn compile_check_of_keep() {
    match any::<Keep>() {
        Keep::Nothing => {}
        Keep::Everything => {}
        Keep::Bits(a) => take::<(u64,)>((a,)),
    }
    take::<[Keep; 3]>([Keep::Nothing, Keep::Everything, Keep::Bits(any::<u64>())]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Keep>();
}

fn compile_check_of_loss() {
    let it: Loss = Loss {
        sectors_lost: any::<u64>(),
        sectors_kept: any::<u64>(),
        names_lost: any::<u64>(),
        names_kept: any::<u64>(),
    };
    let Loss { sectors_lost: _, sectors_kept: _, names_lost: _, names_kept: _ } = it;
    fn is<T: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Loss>();
}

fn compile_check_of_happened() {
    let it: Happened = Happened {
        failed_syncs: any::<u64>(),
        failed_reads: any::<u64>(),
        full_writes: any::<u64>(),
        lost_sectors: any::<u64>(),
        flipped_bits: any::<u64>(),
        wipes: any::<u64>(),
    };
    let Happened { failed_syncs: _, failed_reads: _, full_writes: _, lost_sectors: _, flipped_bits: _, wipes: _ } = it;
    fn is<T: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Happened>();
}

fn compile_check_of_synced() {
    let it: Synced =
        Synced { version: any::<u64>(), emptied: any::<bool>(), names: any::<bool>(), files: any::<Vec<PathBuf>>() };
    let Synced { version: _, emptied: _, names: _, files: _ } = it;
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Synced>();
}

fn compile_check_of_log_counts() {
    let LogCounts { syncs, writes, entries, .. } = any::<LogCounts>();
    let _: (u64, u64, u64) = (syncs, writes, entries);
    fn is<T: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Serialize + Debug>() {}
    is::<LogCounts>();
}

fn compile_check_of_data_directory() {
    let _: Result<DataDirectory, LogError> = DataDirectory::open(any::<&str>());
    let _: Result<DataDirectory, LogError> = DataDirectory::open_on(any::<Arc<dyn Disk>>(), any::<&str>());
    let _: &Path = DataDirectory::path(any::<&DataDirectory>());
    let _: Option<&Identity> = DataDirectory::identity(any::<&DataDirectory>());
    let _: Result<(), LogError> = DataDirectory::store(any::<&mut DataDirectory>(), any::<&Identity>());
    let _: PathBuf = DataDirectory::wal_path(any::<&DataDirectory>());
    let _: PathBuf = DataDirectory::snapshots_path(any::<&DataDirectory>(), any::<GroupId>());
    fn is<T: Send + Sync + Debug>() {}
    is::<DataDirectory>();
}

fn compile_check_of_log_error() {
    match any::<LogError>() {
        LogError::Io { action, path, source } => take::<(&str, PathBuf, std::io::Error)>((action, path, source)),
        LogError::Damaged { path, offset, what, advice } => {
            take::<(PathBuf, u64, &str, &str)>((path, offset, what, advice))
        }
        LogError::Locked { path } => take::<(PathBuf,)>((path,)),
        LogError::Foreign { path, found, expected } => take::<(PathBuf, String, String)>((path, found, expected)),
        LogError::Version { path, found, supported } => take::<(PathBuf, u32, u32)>((path, found, supported)),
        LogError::Stopped => {}
        _ => {}
    }
    take::<[LogError; 6]>([
        LogError::Io { action: any::<&str>(), path: any::<PathBuf>(), source: any::<std::io::Error>() },
        LogError::Damaged { path: any::<PathBuf>(), offset: any::<u64>(), what: any::<&str>(), advice: any::<&str>() },
        LogError::Locked { path: any::<PathBuf>() },
        LogError::Foreign { path: any::<PathBuf>(), found: any::<String>(), expected: any::<String>() },
        LogError::Version { path: any::<PathBuf>(), found: any::<u32>(), supported: any::<u32>() },
        LogError::Stopped,
    ]);
    fn is<T: Send + Sync + std::error::Error + Debug + Display>() {}
    is::<LogError>();
}

fn compile_check_of_identity() {
    let it: Identity = Identity {
        node: any::<NodeId>(),
        cluster: any::<String>(),
        incarnation: any::<Incarnation>(),
        directory: any::<DirectoryId>(),
        confirmed: any::<bool>(),
        peers: any::<BTreeMap<NodeId, DirectoryId>>(),
        configured: any::<BTreeMap<GroupId, LogIndex>>(),
        has_log: any::<bool>(),
    };
    let Identity {
        node: _,
        cluster: _,
        incarnation: _,
        directory: _,
        confirmed: _,
        peers: _,
        configured: _,
        has_log: _,
    } = it;
    let _: Identity = Identity::new(any::<NodeId>(), any::<&str>(), any::<Incarnation>(), any::<DirectoryId>());
    let _: Result<(), LogError> =
        Identity::check_owner(any::<&Identity>(), any::<&Path>(), any::<NodeId>(), any::<&str>());
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Identity>();
}

fn compile_check_of_memory_log() {
    let _: MemoryLog = MemoryLog::new();
    fn is<T: Default + Send + Sync + LogStorage + Debug>() {}
    is::<MemoryLog>();
}

fn compile_check_of_wal() {
    let _: Result<Wal, LogError> = Wal::open(any::<&str>(), any::<WalOptions>());
    let _: Result<Wal, LogError> = Wal::open_on(any::<Arc<dyn Disk>>(), any::<&str>(), any::<WalOptions>());
    fn is<T: Send + Sync + LogStorage + Debug>() {}
    is::<Wal>();
}

fn compile_check_of_wal_options() {
    let it: WalOptions = WalOptions { segment_bytes: any::<u64>(), create: any::<bool>(), repair: any::<bool>() };
    let WalOptions { segment_bytes: _, create: _, repair: _ } = it;
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<WalOptions>();
}

fn compile_check_of_log_storage() {
    struct Mine;
    impl LogStorage for Mine {
        fn groups(&self) -> Vec<GroupId> {
            any()
        }
        fn recover(&mut self, _: GroupId) -> Result<RecoveredGroup, LogError> {
            any()
        }
        fn write(&mut self, _: &[GroupWrite]) -> Result<(), LogError> {
            any()
        }
        fn sync(&mut self) -> Result<(), LogError> {
            any()
        }
        fn reader(&self) -> Arc<dyn LogReader> {
            any()
        }
    }
    let _: Vec<GroupId> = <Mine as LogStorage>::groups(any::<&Mine>());
    let _: Result<RecoveredGroup, LogError> = <Mine as LogStorage>::recover(any::<&mut Mine>(), any::<GroupId>());
    let _: Result<(), LogError> = <Mine as LogStorage>::write(any::<&mut Mine>(), any::<&[GroupWrite]>());
    let _: Result<(), LogError> = <Mine as LogStorage>::sync(any::<&mut Mine>());
    let _: Arc<dyn LogReader> = <Mine as LogStorage>::reader(any::<&Mine>());
    let _: bool = <Mine as LogStorage>::is_volatile(any::<&Mine>());
    let _: Result<bool, LogError> = <Mine as LogStorage>::idle(any::<&mut Mine>());
    let _: Result<(), LogError> = <Mine as LogStorage>::close(any::<&mut Mine>());
}

fn compile_check_of_log_reader() {
    struct Mine;
    impl LogReader for Mine {
        fn read(&self, _: GroupId, _: LogIndex, _: LogIndex, _: u64) -> Result<Entries, LogError> {
            any()
        }
    }
    let _: Result<Entries, LogError> =
        <Mine as LogReader>::read(any::<&Mine>(), any::<GroupId>(), any::<LogIndex>(), any::<LogIndex>(), any::<u64>());
}

fn compile_check_of_group_write() {
    let it: GroupWrite =
        GroupWrite { group: any::<GroupId>(), hard_state: any::<Option<HardState>>(), log: any::<Option<LogWrite>>() };
    let GroupWrite { group: _, hard_state: _, log: _ } = it;
    let _: GroupWrite = GroupWrite::tombstone(any::<GroupId>());
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<GroupWrite>();
}

fn compile_check_of_recovered_group() {
    let it: RecoveredGroup = RecoveredGroup { hard_state: any::<HardState>(), log: any::<Log>() };
    let RecoveredGroup { hard_state: _, log: _ } = it;
    let _: bool = RecoveredGroup::is_destroyed(any::<&RecoveredGroup>());
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<RecoveredGroup>();
}
