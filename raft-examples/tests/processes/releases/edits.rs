//! The releases of the till, as edits of its source.

/// The id of the reminder whose timer aborts the process, until that is corrected.
pub(super) const FATAL_REMINDER: u64 = 666;

/// The environment variable that chooses a fault of the release with cents.
pub(super) const FAULT: &str = "TILL_FAULT";

/// A text of the source, and its replacement. No edit adds a line, so that the compiler can reuse most of its work.
type Edit = (&'static str, &'static str);

/// Each release is an edit of the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Release {
    First,
    NewFee,
    NewTimer,
    NewParameter,
    NewField,
    RemovedHandler,
    CorrectedPanic,
    HigherFee,
    MovedField,
    /// This one is an edit of the first release.
    Euros,
    Cents,
}

impl Release {
    pub(super) const ALL: [Self; 9] = [
        Self::First,
        Self::NewFee,
        Self::NewTimer,
        Self::NewParameter,
        Self::NewField,
        Self::RemovedHandler,
        Self::CorrectedPanic,
        Self::HigherFee,
        Self::MovedField,
    ];

    /// Returns the releases whose edits make this one, including itself.
    pub(super) fn history(self) -> impl Iterator<Item = Self> {
        let series: &[Self] = if self < Self::Euros { &Self::ALL } else { &[Self::Euros, Self::Cents] };
        series.iter().copied().filter(move |release| *release <= self)
    }

    pub(super) fn source(self) -> String {
        let edits = self.history().flat_map(Self::edits);
        edits.fold(include_str!("program.rs").to_owned(), |source, (old, new)| {
            assert!(source.contains(old), "{self:?} edits {old:?}, which the source lacks");
            source.replace(old, new)
        })
    }

    fn edits(self) -> &'static [Edit] {
        match self {
            Self::First => &[],
            Self::NewFee => &[("FEE: u64 = 0", "FEE: u64 = 1")],
            Self::NewTimer => NEW_TIMER,
            Self::NewParameter => &[
                (
                    "fn pay(&mut self, id: u64,",
                    r#"fn pay(&mut self, id: u64, #[serde(default, rename = "tip")] tip: u64,"#,
                ),
                ("PRICE - FEE", "PRICE - FEE + tip"),
                ("once.pay(number)", "once.pay(number, 0)"),
                ("// ACTIONS", r#""pay-and-tip" => json!(once.pay(number, 50).await?), // ACTIONS"#),
            ],
            Self::NewField => &[
                ("// FIELDS", "#[serde(default)] fees: u64, // FIELDS"),
                ("self.balance += amount;", "self.balance += amount; self.fees += FEE;"),
                ("// HANDLERS", "fn fees(&self) -> u64 { self.fees } // HANDLERS"),
                ("// ACTIONS", r#""fees" => json!(raft.fees().await?), // ACTIONS"#),
            ],
            Self::RemovedHandler => {
                &[("fn open_drawer(&mut self) {}", ""), (r#""open-drawer" => json!(once.open_drawer().await?),"#, "")]
            }
            Self::CorrectedPanic => {
                &[("PRICE / parts", "PRICE / parts.max(1)"), ("if id == 666 { std::process::abort() }", "")]
            }
            Self::HigherFee => &[("FEE: u64 = 1", "FEE: u64 = 2")],
            Self::MovedField => &[
                ("    balance: u64,", "    #[serde(default)] account: Account,"),
                ("self.balance", "self.account.balance"),
                (
                    "const PRICE",
                    "#[derive(Clone, Default, serde::Serialize, serde::Deserialize)] struct Account { balance: u64 } const PRICE",
                ),
            ],
            Self::Euros => EUROS,
            Self::Cents => CENTS,
        }
    }
}

const NEW_TIMER: &[Edit] = &[
    ("// FIELDS", "#[serde(default)] timers: Timers<till::Ring>, #[serde(default)] rung: Vec<u64>, // FIELDS"),
    (
        "// HANDLERS",
        "fn remind(&mut self, id: u64, ctx: &mut ApplyContext<'_>) { \
             self.timers.set(till::Ring { id }, Duration::from_millis(300), ctx) \
         } \
         fn ring(&mut self, id: u64) { if id == 666 { std::process::abort() } self.rung.push(id) } \
         fn rung(&self) -> Vec<u64> { self.rung.clone() } \
         // HANDLERS",
    ),
    ("// ACTIONS", r#""remind" => json!(once.remind(number).await?), "rung" => json!(raft.rung().await?), // ACTIONS"#),
];

const EUROS: &[Edit] = &[
    ("const PRICE", "const EURO: u64 = 1; const PRICE"),
    ("// FIELDS", "accounts: std::collections::BTreeMap<String, u64>, // FIELDS"),
    (
        "// HANDLERS",
        r#"fn open_accounts(&mut self, count: u64) { self.accounts.extend((0..count).map(|n| (format!("{n:0100}"), n * EURO))) }
           fn deposit(&mut self, euros: u64) { *self.accounts.values_mut().nth(euros as usize % 5).unwrap() += euros * EURO }
           // HANDLERS"#,
    ),
    (
        "// ACTIONS",
        r#""open-accounts" => json!(once.open_accounts(number).await?), "deposit" => json!(once.deposit(number).await?), // ACTIONS"#,
    ),
];

const CENTS: &[Edit] = &[
    ("EURO: u64 = 1;", "EURO: u64 = 100;"),
    ("#[replicated]", "#[replicated(schema = 1, migrate(0 = to_cents))]"),
    ("// FIELDS", r#"#[serde(default, deserialize_with = "read_slowly")] is_migrated: bool, // FIELDS"#),
    ("// HANDLERS", "fn cents(&self) -> Vec<u64> { self.accounts.values().copied().collect() } // HANDLERS"),
    ("// ACTIONS", r#""cents" => json!(raft.cents().await?), // ACTIONS"#),
    (
        "fn main() -> std::process::ExitCode {",
        r#"fn has_fault(name: &str) -> bool { std::env::var("TILL_FAULT").is_ok_and(|fault| fault == name) }
           fn to_cents(mut till: Till) -> Till {
               assert!(!has_fault("panics"), "not today");
               till.accounts.values_mut().for_each(|balance| *balance *= 100);
               if has_fault("adds-process-id") { till.balance += u64::from(std::process::id()) }
               Till { is_migrated: true, ..till }
           }
           /// With the fault, no snapshot of a migrated state is ever read back, so none is stored.
           fn read_slowly<'a, D: serde::Deserializer<'a>>(stored: D) -> Result<bool, D::Error> {
               let is_migrated = serde::Deserialize::deserialize(stored)?;
               while is_migrated && has_fault("stores-nothing") { std::thread::park() }
               Ok(is_migrated)
           }
           fn main() -> std::process::ExitCode {
               std::panic::set_hook(Box::new(|_| std::process::exit(3)));"#,
    ),
];
