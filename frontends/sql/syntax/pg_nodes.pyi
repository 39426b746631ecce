"""The nodes of SQL's syntax trees, for type checking only. PostgreSQL's parsenodes.h explains them.

Made by `python -m tests.support.sql.syntax_nodes` from the installed parser. Do not edit.

A `Node` has one key, its kind, which leads to the fields of that kind: {"ColumnRef": {"fields": [...], "location": 7}}.
A field that can hold only one kind holds those fields directly. Fields that are zero, false or empty are left out.
"""

from typing import Literal, TypeAlias

from typing_extensions import TypedDict

Node = TypedDict(
    "Node",
    {
        "A_ArrayExpr": A_ArrayExpr,
        "A_Const": A_Const,
        "A_Expr": A_Expr,
        "A_Indices": A_Indices,
        "A_Indirection": A_Indirection,
        "A_Star": A_Star,
        "AccessPriv": AccessPriv,
        "Aggref": Aggref,
        "Alias": Alias,
        "AlterCollationStmt": AlterCollationStmt,
        "AlterDatabaseRefreshCollStmt": AlterDatabaseRefreshCollStmt,
        "AlterDatabaseSetStmt": AlterDatabaseSetStmt,
        "AlterDatabaseStmt": AlterDatabaseStmt,
        "AlterDefaultPrivilegesStmt": AlterDefaultPrivilegesStmt,
        "AlterDomainStmt": AlterDomainStmt,
        "AlterEnumStmt": AlterEnumStmt,
        "AlterEventTrigStmt": AlterEventTrigStmt,
        "AlterExtensionContentsStmt": AlterExtensionContentsStmt,
        "AlterExtensionStmt": AlterExtensionStmt,
        "AlterFdwStmt": AlterFdwStmt,
        "AlterForeignServerStmt": AlterForeignServerStmt,
        "AlterFunctionStmt": AlterFunctionStmt,
        "AlterObjectDependsStmt": AlterObjectDependsStmt,
        "AlterObjectSchemaStmt": AlterObjectSchemaStmt,
        "AlterOpFamilyStmt": AlterOpFamilyStmt,
        "AlterOperatorStmt": AlterOperatorStmt,
        "AlterOwnerStmt": AlterOwnerStmt,
        "AlterPolicyStmt": AlterPolicyStmt,
        "AlterPublicationStmt": AlterPublicationStmt,
        "AlterRoleSetStmt": AlterRoleSetStmt,
        "AlterRoleStmt": AlterRoleStmt,
        "AlterSeqStmt": AlterSeqStmt,
        "AlterStatsStmt": AlterStatsStmt,
        "AlterSubscriptionStmt": AlterSubscriptionStmt,
        "AlterSystemStmt": AlterSystemStmt,
        "AlterTSConfigurationStmt": AlterTSConfigurationStmt,
        "AlterTSDictionaryStmt": AlterTSDictionaryStmt,
        "AlterTableCmd": AlterTableCmd,
        "AlterTableMoveAllStmt": AlterTableMoveAllStmt,
        "AlterTableSpaceOptionsStmt": AlterTableSpaceOptionsStmt,
        "AlterTableStmt": AlterTableStmt,
        "AlterTypeStmt": AlterTypeStmt,
        "AlterUserMappingStmt": AlterUserMappingStmt,
        "AlternativeSubPlan": AlternativeSubPlan,
        "ArrayCoerceExpr": ArrayCoerceExpr,
        "ArrayExpr": ArrayExpr,
        "BitString": BitString,
        "BoolExpr": BoolExpr,
        "Boolean": Boolean,
        "BooleanTest": BooleanTest,
        "CTECycleClause": CTECycleClause,
        "CTESearchClause": CTESearchClause,
        "CallContext": CallContext,
        "CallStmt": CallStmt,
        "CaseExpr": CaseExpr,
        "CaseTestExpr": CaseTestExpr,
        "CaseWhen": CaseWhen,
        "CheckPointStmt": CheckPointStmt,
        "ClosePortalStmt": ClosePortalStmt,
        "ClusterStmt": ClusterStmt,
        "CoalesceExpr": CoalesceExpr,
        "CoerceToDomain": CoerceToDomain,
        "CoerceToDomainValue": CoerceToDomainValue,
        "CoerceViaIO": CoerceViaIO,
        "CollateClause": CollateClause,
        "CollateExpr": CollateExpr,
        "ColumnDef": ColumnDef,
        "ColumnRef": ColumnRef,
        "CommentStmt": CommentStmt,
        "CommonTableExpr": CommonTableExpr,
        "CompositeTypeStmt": CompositeTypeStmt,
        "Constraint": Constraint,
        "ConstraintsSetStmt": ConstraintsSetStmt,
        "ConvertRowtypeExpr": ConvertRowtypeExpr,
        "CopyStmt": CopyStmt,
        "CreateAmStmt": CreateAmStmt,
        "CreateCastStmt": CreateCastStmt,
        "CreateConversionStmt": CreateConversionStmt,
        "CreateDomainStmt": CreateDomainStmt,
        "CreateEnumStmt": CreateEnumStmt,
        "CreateEventTrigStmt": CreateEventTrigStmt,
        "CreateExtensionStmt": CreateExtensionStmt,
        "CreateFdwStmt": CreateFdwStmt,
        "CreateForeignServerStmt": CreateForeignServerStmt,
        "CreateForeignTableStmt": CreateForeignTableStmt,
        "CreateFunctionStmt": CreateFunctionStmt,
        "CreateOpClassItem": CreateOpClassItem,
        "CreateOpClassStmt": CreateOpClassStmt,
        "CreateOpFamilyStmt": CreateOpFamilyStmt,
        "CreatePLangStmt": CreatePLangStmt,
        "CreatePolicyStmt": CreatePolicyStmt,
        "CreatePublicationStmt": CreatePublicationStmt,
        "CreateRangeStmt": CreateRangeStmt,
        "CreateRoleStmt": CreateRoleStmt,
        "CreateSchemaStmt": CreateSchemaStmt,
        "CreateSeqStmt": CreateSeqStmt,
        "CreateStatsStmt": CreateStatsStmt,
        "CreateStmt": CreateStmt,
        "CreateSubscriptionStmt": CreateSubscriptionStmt,
        "CreateTableAsStmt": CreateTableAsStmt,
        "CreateTableSpaceStmt": CreateTableSpaceStmt,
        "CreateTransformStmt": CreateTransformStmt,
        "CreateTrigStmt": CreateTrigStmt,
        "CreateUserMappingStmt": CreateUserMappingStmt,
        "CreatedbStmt": CreatedbStmt,
        "CurrentOfExpr": CurrentOfExpr,
        "DeallocateStmt": DeallocateStmt,
        "DeclareCursorStmt": DeclareCursorStmt,
        "DefElem": DefElem,
        "DefineStmt": DefineStmt,
        "DeleteStmt": DeleteStmt,
        "DiscardStmt": DiscardStmt,
        "DistinctExpr": DistinctExpr,
        "DoStmt": DoStmt,
        "DropOwnedStmt": DropOwnedStmt,
        "DropRoleStmt": DropRoleStmt,
        "DropStmt": DropStmt,
        "DropSubscriptionStmt": DropSubscriptionStmt,
        "DropTableSpaceStmt": DropTableSpaceStmt,
        "DropUserMappingStmt": DropUserMappingStmt,
        "DropdbStmt": DropdbStmt,
        "ExecuteStmt": ExecuteStmt,
        "ExplainStmt": ExplainStmt,
        "FetchStmt": FetchStmt,
        "FieldSelect": FieldSelect,
        "FieldStore": FieldStore,
        "Float": Float,
        "FromExpr": FromExpr,
        "FuncCall": FuncCall,
        "FuncExpr": FuncExpr,
        "FunctionParameter": FunctionParameter,
        "GrantRoleStmt": GrantRoleStmt,
        "GrantStmt": GrantStmt,
        "GroupingFunc": GroupingFunc,
        "GroupingSet": GroupingSet,
        "ImportForeignSchemaStmt": ImportForeignSchemaStmt,
        "IndexElem": IndexElem,
        "IndexStmt": IndexStmt,
        "InferClause": InferClause,
        "InferenceElem": InferenceElem,
        "InlineCodeBlock": InlineCodeBlock,
        "InsertStmt": InsertStmt,
        "IntList": IntList,
        "Integer": Integer,
        "IntoClause": IntoClause,
        "JoinExpr": JoinExpr,
        "JsonAggConstructor": JsonAggConstructor,
        "JsonArgument": JsonArgument,
        "JsonArrayAgg": JsonArrayAgg,
        "JsonArrayConstructor": JsonArrayConstructor,
        "JsonArrayQueryConstructor": JsonArrayQueryConstructor,
        "JsonBehavior": JsonBehavior,
        "JsonConstructorExpr": JsonConstructorExpr,
        "JsonExpr": JsonExpr,
        "JsonFormat": JsonFormat,
        "JsonFuncExpr": JsonFuncExpr,
        "JsonIsPredicate": JsonIsPredicate,
        "JsonKeyValue": JsonKeyValue,
        "JsonObjectAgg": JsonObjectAgg,
        "JsonObjectConstructor": JsonObjectConstructor,
        "JsonOutput": JsonOutput,
        "JsonParseExpr": JsonParseExpr,
        "JsonReturning": JsonReturning,
        "JsonScalarExpr": JsonScalarExpr,
        "JsonSerializeExpr": JsonSerializeExpr,
        "JsonTable": JsonTable,
        "JsonTableColumn": JsonTableColumn,
        "JsonTablePath": JsonTablePath,
        "JsonTablePathScan": JsonTablePathScan,
        "JsonTablePathSpec": JsonTablePathSpec,
        "JsonTableSiblingJoin": JsonTableSiblingJoin,
        "JsonValueExpr": JsonValueExpr,
        "List": List,
        "ListenStmt": ListenStmt,
        "LoadStmt": LoadStmt,
        "LockStmt": LockStmt,
        "LockingClause": LockingClause,
        "MergeAction": MergeAction,
        "MergeStmt": MergeStmt,
        "MergeSupportFunc": MergeSupportFunc,
        "MergeWhenClause": MergeWhenClause,
        "MinMaxExpr": MinMaxExpr,
        "MultiAssignRef": MultiAssignRef,
        "NamedArgExpr": NamedArgExpr,
        "NextValueExpr": NextValueExpr,
        "NotifyStmt": NotifyStmt,
        "NullIfExpr": NullIfExpr,
        "NullTest": NullTest,
        "ObjectWithArgs": ObjectWithArgs,
        "OidList": OidList,
        "OnConflictClause": OnConflictClause,
        "OnConflictExpr": OnConflictExpr,
        "OpExpr": OpExpr,
        "PLAssignStmt": PLAssignStmt,
        "Param": Param,
        "ParamRef": ParamRef,
        "PartitionBoundSpec": PartitionBoundSpec,
        "PartitionCmd": PartitionCmd,
        "PartitionElem": PartitionElem,
        "PartitionRangeDatum": PartitionRangeDatum,
        "PartitionSpec": PartitionSpec,
        "PrepareStmt": PrepareStmt,
        "PublicationObjSpec": PublicationObjSpec,
        "PublicationTable": PublicationTable,
        "Query": Query,
        "RTEPermissionInfo": RTEPermissionInfo,
        "RangeFunction": RangeFunction,
        "RangeSubselect": RangeSubselect,
        "RangeTableFunc": RangeTableFunc,
        "RangeTableFuncCol": RangeTableFuncCol,
        "RangeTableSample": RangeTableSample,
        "RangeTblEntry": RangeTblEntry,
        "RangeTblFunction": RangeTblFunction,
        "RangeTblRef": RangeTblRef,
        "RangeVar": RangeVar,
        "RawStmt": RawStmt,
        "ReassignOwnedStmt": ReassignOwnedStmt,
        "RefreshMatViewStmt": RefreshMatViewStmt,
        "ReindexStmt": ReindexStmt,
        "RelabelType": RelabelType,
        "RenameStmt": RenameStmt,
        "ReplicaIdentityStmt": ReplicaIdentityStmt,
        "ResTarget": ResTarget,
        "ReturnStmt": ReturnStmt,
        "RoleSpec": RoleSpec,
        "RowCompareExpr": RowCompareExpr,
        "RowExpr": RowExpr,
        "RowMarkClause": RowMarkClause,
        "RuleStmt": RuleStmt,
        "SQLValueFunction": SQLValueFunction,
        "ScalarArrayOpExpr": ScalarArrayOpExpr,
        "SecLabelStmt": SecLabelStmt,
        "SelectStmt": SelectStmt,
        "SetOperationStmt": SetOperationStmt,
        "SetToDefault": SetToDefault,
        "SinglePartitionSpec": SinglePartitionSpec,
        "SortBy": SortBy,
        "SortGroupClause": SortGroupClause,
        "StatsElem": StatsElem,
        "String": String,
        "SubLink": SubLink,
        "SubPlan": SubPlan,
        "SubscriptingRef": SubscriptingRef,
        "TableFunc": TableFunc,
        "TableLikeClause": TableLikeClause,
        "TableSampleClause": TableSampleClause,
        "TargetEntry": TargetEntry,
        "TransactionStmt": TransactionStmt,
        "TriggerTransition": TriggerTransition,
        "TruncateStmt": TruncateStmt,
        "TypeCast": TypeCast,
        "TypeName": TypeName,
        "UnlistenStmt": UnlistenStmt,
        "UpdateStmt": UpdateStmt,
        "VacuumRelation": VacuumRelation,
        "VacuumStmt": VacuumStmt,
        "Var": Var,
        "VariableSetStmt": VariableSetStmt,
        "VariableShowStmt": VariableShowStmt,
        "ViewStmt": ViewStmt,
        "WindowClause": WindowClause,
        "WindowDef": WindowDef,
        "WindowFunc": WindowFunc,
        "WindowFuncRunCondition": WindowFuncRunCondition,
        "WithCheckOption": WithCheckOption,
        "WithClause": WithClause,
        "XmlExpr": XmlExpr,
        "XmlSerialize": XmlSerialize,
    },
    total=False,
    closed=True,
)

class A_ArrayExpr(TypedDict, total=False, closed=True):
    elements: list[Node]
    location: int

class A_Const(TypedDict, total=False, closed=True):
    ival: Integer
    fval: Float
    boolval: Boolean
    sval: String
    bsval: BitString
    isnull: bool
    location: int

class A_Expr(TypedDict, total=False, closed=True):
    kind: A_Expr_Kind
    name: list[Node]
    lexpr: Node
    rexpr: Node
    location: int

class A_Indices(TypedDict, total=False, closed=True):
    is_slice: bool
    lidx: Node
    uidx: Node

class A_Indirection(TypedDict, total=False, closed=True):
    arg: Node
    indirection: list[Node]

class A_Star(TypedDict, total=False, closed=True):
    pass

class AccessPriv(TypedDict, total=False, closed=True):
    priv_name: str
    cols: list[Node]

class Aggref(TypedDict, total=False, closed=True):
    aggfnoid: int
    aggtype: int
    aggcollid: int
    inputcollid: int
    aggargtypes: list[Node]
    aggdirectargs: list[Node]
    args: list[Node]
    aggorder: list[Node]
    aggdistinct: list[Node]
    aggfilter: Node
    aggstar: bool
    aggvariadic: bool
    aggkind: str
    agglevelsup: int
    aggsplit: AggSplit
    aggno: int
    aggtransno: int
    location: int

class Alias(TypedDict, total=False, closed=True):
    aliasname: str
    colnames: list[Node]

class AlterCollationStmt(TypedDict, total=False, closed=True):
    collname: list[Node]

class AlterDatabaseRefreshCollStmt(TypedDict, total=False, closed=True):
    dbname: str

class AlterDatabaseSetStmt(TypedDict, total=False, closed=True):
    dbname: str
    setstmt: VariableSetStmt

class AlterDatabaseStmt(TypedDict, total=False, closed=True):
    dbname: str
    options: list[Node]

class AlterDefaultPrivilegesStmt(TypedDict, total=False, closed=True):
    options: list[Node]
    action: GrantStmt

AlterDomainStmt = TypedDict(
    "AlterDomainStmt",
    {
        "subtype": str,
        "typeName": list[Node],
        "name": str,
        "def": Node,
        "behavior": DropBehavior,
        "missing_ok": bool,
    },
    total=False,
    closed=True,
)

class AlterEnumStmt(TypedDict, total=False, closed=True):
    typeName: list[Node]
    oldVal: str
    newVal: str
    newValNeighbor: str
    newValIsAfter: bool
    skipIfNewValExists: bool

class AlterEventTrigStmt(TypedDict, total=False, closed=True):
    trigname: str
    tgenabled: str

class AlterExtensionContentsStmt(TypedDict, total=False, closed=True):
    extname: str
    action: int
    objtype: ObjectType
    object: Node

class AlterExtensionStmt(TypedDict, total=False, closed=True):
    extname: str
    options: list[Node]

class AlterFdwStmt(TypedDict, total=False, closed=True):
    fdwname: str
    func_options: list[Node]
    options: list[Node]

class AlterForeignServerStmt(TypedDict, total=False, closed=True):
    servername: str
    version: str
    options: list[Node]
    has_version: bool

class AlterFunctionStmt(TypedDict, total=False, closed=True):
    objtype: ObjectType
    func: ObjectWithArgs
    actions: list[Node]

class AlterObjectDependsStmt(TypedDict, total=False, closed=True):
    objectType: ObjectType
    relation: RangeVar
    object: Node
    extname: String
    remove: bool

class AlterObjectSchemaStmt(TypedDict, total=False, closed=True):
    objectType: ObjectType
    relation: RangeVar
    object: Node
    newschema: str
    missing_ok: bool

class AlterOpFamilyStmt(TypedDict, total=False, closed=True):
    opfamilyname: list[Node]
    amname: str
    isDrop: bool
    items: list[Node]

class AlterOperatorStmt(TypedDict, total=False, closed=True):
    opername: ObjectWithArgs
    options: list[Node]

class AlterOwnerStmt(TypedDict, total=False, closed=True):
    objectType: ObjectType
    relation: RangeVar
    object: Node
    newowner: RoleSpec

class AlterPolicyStmt(TypedDict, total=False, closed=True):
    policy_name: str
    table: RangeVar
    roles: list[Node]
    qual: Node
    with_check: Node

class AlterPublicationStmt(TypedDict, total=False, closed=True):
    pubname: str
    options: list[Node]
    pubobjects: list[Node]
    for_all_tables: bool
    action: AlterPublicationAction

class AlterRoleSetStmt(TypedDict, total=False, closed=True):
    role: RoleSpec
    database: str
    setstmt: VariableSetStmt

class AlterRoleStmt(TypedDict, total=False, closed=True):
    role: RoleSpec
    options: list[Node]
    action: int

class AlterSeqStmt(TypedDict, total=False, closed=True):
    sequence: RangeVar
    options: list[Node]
    for_identity: bool
    missing_ok: bool

class AlterStatsStmt(TypedDict, total=False, closed=True):
    defnames: list[Node]
    stxstattarget: Node
    missing_ok: bool

class AlterSubscriptionStmt(TypedDict, total=False, closed=True):
    kind: AlterSubscriptionType
    subname: str
    conninfo: str
    publication: list[Node]
    options: list[Node]

class AlterSystemStmt(TypedDict, total=False, closed=True):
    setstmt: VariableSetStmt

class AlterTSConfigurationStmt(TypedDict, total=False, closed=True):
    kind: AlterTSConfigType
    cfgname: list[Node]
    tokentype: list[Node]
    dicts: list[Node]
    override: bool
    replace: bool
    missing_ok: bool

class AlterTSDictionaryStmt(TypedDict, total=False, closed=True):
    dictname: list[Node]
    options: list[Node]

AlterTableCmd = TypedDict(
    "AlterTableCmd",
    {
        "subtype": AlterTableType,
        "name": str,
        "num": int,
        "newowner": RoleSpec,
        "def": Node,
        "behavior": DropBehavior,
        "missing_ok": bool,
        "recurse": bool,
    },
    total=False,
    closed=True,
)

class AlterTableMoveAllStmt(TypedDict, total=False, closed=True):
    orig_tablespacename: str
    objtype: ObjectType
    roles: list[Node]
    new_tablespacename: str
    nowait: bool

class AlterTableSpaceOptionsStmt(TypedDict, total=False, closed=True):
    tablespacename: str
    options: list[Node]
    isReset: bool

class AlterTableStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    cmds: list[Node]
    objtype: ObjectType
    missing_ok: bool

class AlterTypeStmt(TypedDict, total=False, closed=True):
    typeName: list[Node]
    options: list[Node]

class AlterUserMappingStmt(TypedDict, total=False, closed=True):
    user: RoleSpec
    servername: str
    options: list[Node]

class AlternativeSubPlan(TypedDict, total=False, closed=True):
    subplans: list[Node]

class ArrayCoerceExpr(TypedDict, total=False, closed=True):
    arg: Node
    elemexpr: Node
    resulttype: int
    resulttypmod: int
    resultcollid: int
    coerceformat: CoercionForm
    location: int

class ArrayExpr(TypedDict, total=False, closed=True):
    array_typeid: int
    array_collid: int
    element_typeid: int
    elements: list[Node]
    multidims: bool
    location: int

class BitString(TypedDict, total=False, closed=True):
    bsval: str

class BoolExpr(TypedDict, total=False, closed=True):
    boolop: BoolExprType
    args: list[Node]
    location: int

class Boolean(TypedDict, total=False, closed=True):
    boolval: bool

class BooleanTest(TypedDict, total=False, closed=True):
    arg: Node
    booltesttype: BoolTestType
    location: int

class CTECycleClause(TypedDict, total=False, closed=True):
    cycle_col_list: list[Node]
    cycle_mark_column: str
    cycle_mark_value: Node
    cycle_mark_default: Node
    cycle_path_column: str
    location: int
    cycle_mark_type: int
    cycle_mark_typmod: int
    cycle_mark_collation: int
    cycle_mark_neop: int

class CTESearchClause(TypedDict, total=False, closed=True):
    search_col_list: list[Node]
    search_breadth_first: bool
    search_seq_column: str
    location: int

class CallContext(TypedDict, total=False, closed=True):
    atomic: bool

class CallStmt(TypedDict, total=False, closed=True):
    funccall: FuncCall
    funcexpr: FuncExpr
    outargs: list[Node]

class CaseExpr(TypedDict, total=False, closed=True):
    casetype: int
    casecollid: int
    arg: Node
    args: list[Node]
    defresult: Node
    location: int

class CaseTestExpr(TypedDict, total=False, closed=True):
    typeId: int
    typeMod: int
    collation: int

class CaseWhen(TypedDict, total=False, closed=True):
    expr: Node
    result: Node
    location: int

class CheckPointStmt(TypedDict, total=False, closed=True):
    pass

class ClosePortalStmt(TypedDict, total=False, closed=True):
    portalname: str

class ClusterStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    indexname: str
    params: list[Node]

class CoalesceExpr(TypedDict, total=False, closed=True):
    coalescetype: int
    coalescecollid: int
    args: list[Node]
    location: int

class CoerceToDomain(TypedDict, total=False, closed=True):
    arg: Node
    resulttype: int
    resulttypmod: int
    resultcollid: int
    coercionformat: CoercionForm
    location: int

class CoerceToDomainValue(TypedDict, total=False, closed=True):
    typeId: int
    typeMod: int
    collation: int
    location: int

class CoerceViaIO(TypedDict, total=False, closed=True):
    arg: Node
    resulttype: int
    resultcollid: int
    coerceformat: CoercionForm
    location: int

class CollateClause(TypedDict, total=False, closed=True):
    arg: Node
    collname: list[Node]
    location: int

class CollateExpr(TypedDict, total=False, closed=True):
    arg: Node
    collOid: int
    location: int

class ColumnDef(TypedDict, total=False, closed=True):
    colname: str
    typeName: TypeName
    compression: str
    inhcount: int
    is_local: bool
    is_not_null: bool
    is_from_type: bool
    storage: str
    storage_name: str
    raw_default: Node
    cooked_default: Node
    identity: str
    identitySequence: RangeVar
    generated: str
    collClause: CollateClause
    collOid: int
    constraints: list[Node]
    fdwoptions: list[Node]
    location: int

class ColumnRef(TypedDict, total=False, closed=True):
    fields: list[Node]
    location: int

class CommentStmt(TypedDict, total=False, closed=True):
    objtype: ObjectType
    object: Node
    comment: str

class CommonTableExpr(TypedDict, total=False, closed=True):
    ctename: str
    aliascolnames: list[Node]
    ctematerialized: CTEMaterialize
    ctequery: Node
    search_clause: CTESearchClause
    cycle_clause: CTECycleClause
    location: int
    cterecursive: bool
    cterefcount: int
    ctecolnames: list[Node]
    ctecoltypes: list[Node]
    ctecoltypmods: list[Node]
    ctecolcollations: list[Node]

class CompositeTypeStmt(TypedDict, total=False, closed=True):
    typevar: RangeVar
    coldeflist: list[Node]

class Constraint(TypedDict, total=False, closed=True):
    contype: ConstrType
    conname: str
    deferrable: bool
    initdeferred: bool
    skip_validation: bool
    initially_valid: bool
    is_no_inherit: bool
    raw_expr: Node
    cooked_expr: str
    generated_when: str
    inhcount: int
    nulls_not_distinct: bool
    keys: list[Node]
    including: list[Node]
    exclusions: list[Node]
    options: list[Node]
    indexname: str
    indexspace: str
    reset_default_tblspc: bool
    access_method: str
    where_clause: Node
    pktable: RangeVar
    fk_attrs: list[Node]
    pk_attrs: list[Node]
    fk_matchtype: str
    fk_upd_action: str
    fk_del_action: str
    fk_del_set_cols: list[Node]
    old_conpfeqop: list[Node]
    old_pktable_oid: int
    location: int

class ConstraintsSetStmt(TypedDict, total=False, closed=True):
    constraints: list[Node]
    deferred: bool

class ConvertRowtypeExpr(TypedDict, total=False, closed=True):
    arg: Node
    resulttype: int
    convertformat: CoercionForm
    location: int

class CopyStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    query: Node
    attlist: list[Node]
    is_from: bool
    is_program: bool
    filename: str
    options: list[Node]
    whereClause: Node

class CreateAmStmt(TypedDict, total=False, closed=True):
    amname: str
    handler_name: list[Node]
    amtype: str

class CreateCastStmt(TypedDict, total=False, closed=True):
    sourcetype: TypeName
    targettype: TypeName
    func: ObjectWithArgs
    context: CoercionContext
    inout: bool

CreateConversionStmt = TypedDict(
    "CreateConversionStmt",
    {
        "conversion_name": list[Node],
        "for_encoding_name": str,
        "to_encoding_name": str,
        "func_name": list[Node],
        "def": bool,
    },
    total=False,
    closed=True,
)

class CreateDomainStmt(TypedDict, total=False, closed=True):
    domainname: list[Node]
    typeName: TypeName
    collClause: CollateClause
    constraints: list[Node]

class CreateEnumStmt(TypedDict, total=False, closed=True):
    typeName: list[Node]
    vals: list[Node]

class CreateEventTrigStmt(TypedDict, total=False, closed=True):
    trigname: str
    eventname: str
    whenclause: list[Node]
    funcname: list[Node]

class CreateExtensionStmt(TypedDict, total=False, closed=True):
    extname: str
    if_not_exists: bool
    options: list[Node]

class CreateFdwStmt(TypedDict, total=False, closed=True):
    fdwname: str
    func_options: list[Node]
    options: list[Node]

class CreateForeignServerStmt(TypedDict, total=False, closed=True):
    servername: str
    servertype: str
    version: str
    fdwname: str
    if_not_exists: bool
    options: list[Node]

class CreateForeignTableStmt(TypedDict, total=False, closed=True):
    base: CreateStmt
    servername: str
    options: list[Node]

class CreateFunctionStmt(TypedDict, total=False, closed=True):
    is_procedure: bool
    replace: bool
    funcname: list[Node]
    parameters: list[Node]
    returnType: TypeName
    options: list[Node]
    sql_body: Node

class CreateOpClassItem(TypedDict, total=False, closed=True):
    itemtype: int
    name: ObjectWithArgs
    number: int
    order_family: list[Node]
    class_args: list[Node]
    storedtype: TypeName

class CreateOpClassStmt(TypedDict, total=False, closed=True):
    opclassname: list[Node]
    opfamilyname: list[Node]
    amname: str
    datatype: TypeName
    items: list[Node]
    isDefault: bool

class CreateOpFamilyStmt(TypedDict, total=False, closed=True):
    opfamilyname: list[Node]
    amname: str

class CreatePLangStmt(TypedDict, total=False, closed=True):
    replace: bool
    plname: str
    plhandler: list[Node]
    plinline: list[Node]
    plvalidator: list[Node]
    pltrusted: bool

class CreatePolicyStmt(TypedDict, total=False, closed=True):
    policy_name: str
    table: RangeVar
    cmd_name: str
    permissive: bool
    roles: list[Node]
    qual: Node
    with_check: Node

class CreatePublicationStmt(TypedDict, total=False, closed=True):
    pubname: str
    options: list[Node]
    pubobjects: list[Node]
    for_all_tables: bool

class CreateRangeStmt(TypedDict, total=False, closed=True):
    typeName: list[Node]
    params: list[Node]

class CreateRoleStmt(TypedDict, total=False, closed=True):
    stmt_type: RoleStmtType
    role: str
    options: list[Node]

class CreateSchemaStmt(TypedDict, total=False, closed=True):
    schemaname: str
    authrole: RoleSpec
    schemaElts: list[Node]
    if_not_exists: bool

class CreateSeqStmt(TypedDict, total=False, closed=True):
    sequence: RangeVar
    options: list[Node]
    ownerId: int
    for_identity: bool
    if_not_exists: bool

class CreateStatsStmt(TypedDict, total=False, closed=True):
    defnames: list[Node]
    stat_types: list[Node]
    exprs: list[Node]
    relations: list[Node]
    stxcomment: str
    transformed: bool
    if_not_exists: bool

class CreateStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    tableElts: list[Node]
    inhRelations: list[Node]
    partbound: PartitionBoundSpec
    partspec: PartitionSpec
    ofTypename: TypeName
    constraints: list[Node]
    options: list[Node]
    oncommit: OnCommitAction
    tablespacename: str
    accessMethod: str
    if_not_exists: bool

class CreateSubscriptionStmt(TypedDict, total=False, closed=True):
    subname: str
    conninfo: str
    publication: list[Node]
    options: list[Node]

class CreateTableAsStmt(TypedDict, total=False, closed=True):
    query: Node
    into: IntoClause
    objtype: ObjectType
    is_select_into: bool
    if_not_exists: bool

class CreateTableSpaceStmt(TypedDict, total=False, closed=True):
    tablespacename: str
    owner: RoleSpec
    location: str
    options: list[Node]

class CreateTransformStmt(TypedDict, total=False, closed=True):
    replace: bool
    typeName: TypeName
    lang: str
    fromsql: ObjectWithArgs
    tosql: ObjectWithArgs

class CreateTrigStmt(TypedDict, total=False, closed=True):
    replace: bool
    isconstraint: bool
    trigname: str
    relation: RangeVar
    funcname: list[Node]
    args: list[Node]
    row: bool
    timing: int
    events: int
    columns: list[Node]
    whenClause: Node
    transitionRels: list[Node]
    deferrable: bool
    initdeferred: bool
    constrrel: RangeVar

class CreateUserMappingStmt(TypedDict, total=False, closed=True):
    user: RoleSpec
    servername: str
    if_not_exists: bool
    options: list[Node]

class CreatedbStmt(TypedDict, total=False, closed=True):
    dbname: str
    options: list[Node]

class CurrentOfExpr(TypedDict, total=False, closed=True):
    cvarno: int
    cursor_name: str
    cursor_param: int

class DeallocateStmt(TypedDict, total=False, closed=True):
    name: str
    isall: bool
    location: int

class DeclareCursorStmt(TypedDict, total=False, closed=True):
    portalname: str
    options: int
    query: Node

class DefElem(TypedDict, total=False, closed=True):
    defnamespace: str
    defname: str
    arg: Node
    defaction: DefElemAction
    location: int

class DefineStmt(TypedDict, total=False, closed=True):
    kind: ObjectType
    oldstyle: bool
    defnames: list[Node]
    args: list[Node]
    definition: list[Node]
    if_not_exists: bool
    replace: bool

class DeleteStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    usingClause: list[Node]
    whereClause: Node
    returningList: list[Node]
    withClause: WithClause

class DiscardStmt(TypedDict, total=False, closed=True):
    target: DiscardMode

class DistinctExpr(TypedDict, total=False, closed=True):
    opno: int
    opresulttype: int
    opretset: bool
    opcollid: int
    inputcollid: int
    args: list[Node]
    location: int

class DoStmt(TypedDict, total=False, closed=True):
    args: list[Node]

class DropOwnedStmt(TypedDict, total=False, closed=True):
    roles: list[Node]
    behavior: DropBehavior

class DropRoleStmt(TypedDict, total=False, closed=True):
    roles: list[Node]
    missing_ok: bool

class DropStmt(TypedDict, total=False, closed=True):
    objects: list[Node]
    removeType: ObjectType
    behavior: DropBehavior
    missing_ok: bool
    concurrent: bool

class DropSubscriptionStmt(TypedDict, total=False, closed=True):
    subname: str
    missing_ok: bool
    behavior: DropBehavior

class DropTableSpaceStmt(TypedDict, total=False, closed=True):
    tablespacename: str
    missing_ok: bool

class DropUserMappingStmt(TypedDict, total=False, closed=True):
    user: RoleSpec
    servername: str
    missing_ok: bool

class DropdbStmt(TypedDict, total=False, closed=True):
    dbname: str
    missing_ok: bool
    options: list[Node]

class ExecuteStmt(TypedDict, total=False, closed=True):
    name: str
    params: list[Node]

class ExplainStmt(TypedDict, total=False, closed=True):
    query: Node
    options: list[Node]

class FetchStmt(TypedDict, total=False, closed=True):
    direction: FetchDirection
    howMany: int
    portalname: str
    ismove: bool

class FieldSelect(TypedDict, total=False, closed=True):
    arg: Node
    fieldnum: int
    resulttype: int
    resulttypmod: int
    resultcollid: int

class FieldStore(TypedDict, total=False, closed=True):
    arg: Node
    newvals: list[Node]
    fieldnums: list[Node]
    resulttype: int

class Float(TypedDict, total=False, closed=True):
    fval: str

class FromExpr(TypedDict, total=False, closed=True):
    fromlist: list[Node]
    quals: Node

class FuncCall(TypedDict, total=False, closed=True):
    funcname: list[Node]
    args: list[Node]
    agg_order: list[Node]
    agg_filter: Node
    over: WindowDef
    agg_within_group: bool
    agg_star: bool
    agg_distinct: bool
    func_variadic: bool
    funcformat: CoercionForm
    location: int

class FuncExpr(TypedDict, total=False, closed=True):
    funcid: int
    funcresulttype: int
    funcretset: bool
    funcvariadic: bool
    funcformat: CoercionForm
    funccollid: int
    inputcollid: int
    args: list[Node]
    location: int

class FunctionParameter(TypedDict, total=False, closed=True):
    name: str
    argType: TypeName
    mode: FunctionParameterMode
    defexpr: Node

class GrantRoleStmt(TypedDict, total=False, closed=True):
    granted_roles: list[Node]
    grantee_roles: list[Node]
    is_grant: bool
    opt: list[Node]
    grantor: RoleSpec
    behavior: DropBehavior

class GrantStmt(TypedDict, total=False, closed=True):
    is_grant: bool
    targtype: GrantTargetType
    objtype: ObjectType
    objects: list[Node]
    privileges: list[Node]
    grantees: list[Node]
    grant_option: bool
    grantor: RoleSpec
    behavior: DropBehavior

class GroupingFunc(TypedDict, total=False, closed=True):
    args: list[Node]
    refs: list[Node]
    agglevelsup: int
    location: int

class GroupingSet(TypedDict, total=False, closed=True):
    kind: GroupingSetKind
    content: list[Node]
    location: int

class ImportForeignSchemaStmt(TypedDict, total=False, closed=True):
    server_name: str
    remote_schema: str
    local_schema: str
    list_type: ImportForeignSchemaType
    table_list: list[Node]
    options: list[Node]

class IndexElem(TypedDict, total=False, closed=True):
    name: str
    expr: Node
    indexcolname: str
    collation: list[Node]
    opclass: list[Node]
    opclassopts: list[Node]
    ordering: SortByDir
    nulls_ordering: SortByNulls

class IndexStmt(TypedDict, total=False, closed=True):
    idxname: str
    relation: RangeVar
    accessMethod: str
    tableSpace: str
    indexParams: list[Node]
    indexIncludingParams: list[Node]
    options: list[Node]
    whereClause: Node
    excludeOpNames: list[Node]
    idxcomment: str
    indexOid: int
    oldNumber: int
    oldCreateSubid: int
    oldFirstRelfilelocatorSubid: int
    unique: bool
    nulls_not_distinct: bool
    primary: bool
    isconstraint: bool
    deferrable: bool
    initdeferred: bool
    transformed: bool
    concurrent: bool
    if_not_exists: bool
    reset_default_tblspc: bool

class InferClause(TypedDict, total=False, closed=True):
    indexElems: list[Node]
    whereClause: Node
    conname: str
    location: int

class InferenceElem(TypedDict, total=False, closed=True):
    expr: Node
    infercollid: int
    inferopclass: int

class InlineCodeBlock(TypedDict, total=False, closed=True):
    source_text: str
    langOid: int
    langIsTrusted: bool
    atomic: bool

class InsertStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    cols: list[Node]
    selectStmt: Node
    onConflictClause: OnConflictClause
    returningList: list[Node]
    withClause: WithClause
    override: OverridingKind

class IntList(TypedDict, total=False, closed=True):
    items: list[Node]

class Integer(TypedDict, total=False, closed=True):
    ival: int

class IntoClause(TypedDict, total=False, closed=True):
    rel: RangeVar
    colNames: list[Node]
    accessMethod: str
    options: list[Node]
    onCommit: OnCommitAction
    tableSpaceName: str
    viewQuery: Node
    skipData: bool

class JoinExpr(TypedDict, total=False, closed=True):
    jointype: JoinType
    isNatural: bool
    larg: Node
    rarg: Node
    usingClause: list[Node]
    join_using_alias: Alias
    quals: Node
    alias: Alias
    rtindex: int

class JsonAggConstructor(TypedDict, total=False, closed=True):
    output: JsonOutput
    agg_filter: Node
    agg_order: list[Node]
    over: WindowDef
    location: int

class JsonArgument(TypedDict, total=False, closed=True):
    val: JsonValueExpr
    name: str

class JsonArrayAgg(TypedDict, total=False, closed=True):
    constructor: JsonAggConstructor
    arg: JsonValueExpr
    absent_on_null: bool

class JsonArrayConstructor(TypedDict, total=False, closed=True):
    exprs: list[Node]
    output: JsonOutput
    absent_on_null: bool
    location: int

class JsonArrayQueryConstructor(TypedDict, total=False, closed=True):
    query: Node
    output: JsonOutput
    format: JsonFormat
    absent_on_null: bool
    location: int

class JsonBehavior(TypedDict, total=False, closed=True):
    btype: JsonBehaviorType
    expr: Node
    coerce: bool
    location: int

class JsonConstructorExpr(TypedDict, total=False, closed=True):
    type: JsonConstructorType
    args: list[Node]
    func: Node
    coercion: Node
    returning: JsonReturning
    absent_on_null: bool
    unique: bool
    location: int

class JsonExpr(TypedDict, total=False, closed=True):
    op: JsonExprOp
    column_name: str
    formatted_expr: Node
    format: JsonFormat
    path_spec: Node
    returning: JsonReturning
    passing_names: list[Node]
    passing_values: list[Node]
    on_empty: JsonBehavior
    on_error: JsonBehavior
    use_io_coercion: bool
    use_json_coercion: bool
    wrapper: JsonWrapper
    omit_quotes: bool
    collation: int
    location: int

class JsonFormat(TypedDict, total=False, closed=True):
    format_type: JsonFormatType
    encoding: JsonEncoding
    location: int

class JsonFuncExpr(TypedDict, total=False, closed=True):
    op: JsonExprOp
    column_name: str
    context_item: JsonValueExpr
    pathspec: Node
    passing: list[Node]
    output: JsonOutput
    on_empty: JsonBehavior
    on_error: JsonBehavior
    wrapper: JsonWrapper
    quotes: JsonQuotes
    location: int

class JsonIsPredicate(TypedDict, total=False, closed=True):
    expr: Node
    format: JsonFormat
    item_type: JsonValueType
    unique_keys: bool
    location: int

class JsonKeyValue(TypedDict, total=False, closed=True):
    key: Node
    value: JsonValueExpr

class JsonObjectAgg(TypedDict, total=False, closed=True):
    constructor: JsonAggConstructor
    arg: JsonKeyValue
    absent_on_null: bool
    unique: bool

class JsonObjectConstructor(TypedDict, total=False, closed=True):
    exprs: list[Node]
    output: JsonOutput
    absent_on_null: bool
    unique: bool
    location: int

class JsonOutput(TypedDict, total=False, closed=True):
    typeName: TypeName
    returning: JsonReturning

class JsonParseExpr(TypedDict, total=False, closed=True):
    expr: JsonValueExpr
    output: JsonOutput
    unique_keys: bool
    location: int

class JsonReturning(TypedDict, total=False, closed=True):
    format: JsonFormat
    typid: int
    typmod: int

class JsonScalarExpr(TypedDict, total=False, closed=True):
    expr: Node
    output: JsonOutput
    location: int

class JsonSerializeExpr(TypedDict, total=False, closed=True):
    expr: JsonValueExpr
    output: JsonOutput
    location: int

class JsonTable(TypedDict, total=False, closed=True):
    context_item: JsonValueExpr
    pathspec: JsonTablePathSpec
    passing: list[Node]
    columns: list[Node]
    on_error: JsonBehavior
    alias: Alias
    lateral: bool
    location: int

class JsonTableColumn(TypedDict, total=False, closed=True):
    coltype: JsonTableColumnType
    name: str
    typeName: TypeName
    pathspec: JsonTablePathSpec
    format: JsonFormat
    wrapper: JsonWrapper
    quotes: JsonQuotes
    columns: list[Node]
    on_empty: JsonBehavior
    on_error: JsonBehavior
    location: int

class JsonTablePath(TypedDict, total=False, closed=True):
    name: str

class JsonTablePathScan(TypedDict, total=False, closed=True):
    plan: Node
    path: JsonTablePath
    errorOnError: bool
    child: Node
    colMin: int
    colMax: int

class JsonTablePathSpec(TypedDict, total=False, closed=True):
    string: Node
    name: str
    name_location: int
    location: int

class JsonTableSiblingJoin(TypedDict, total=False, closed=True):
    plan: Node
    lplan: Node
    rplan: Node

class JsonValueExpr(TypedDict, total=False, closed=True):
    raw_expr: Node
    formatted_expr: Node
    format: JsonFormat

class List(TypedDict, total=False, closed=True):
    items: list[Node]

class ListenStmt(TypedDict, total=False, closed=True):
    conditionname: str

class LoadStmt(TypedDict, total=False, closed=True):
    filename: str

class LockStmt(TypedDict, total=False, closed=True):
    relations: list[Node]
    mode: int
    nowait: bool

class LockingClause(TypedDict, total=False, closed=True):
    lockedRels: list[Node]
    strength: LockClauseStrength
    waitPolicy: LockWaitPolicy

class MergeAction(TypedDict, total=False, closed=True):
    matchKind: MergeMatchKind
    commandType: CmdType
    override: OverridingKind
    qual: Node
    targetList: list[Node]
    updateColnos: list[Node]

class MergeStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    sourceRelation: Node
    joinCondition: Node
    mergeWhenClauses: list[Node]
    returningList: list[Node]
    withClause: WithClause

class MergeSupportFunc(TypedDict, total=False, closed=True):
    msftype: int
    msfcollid: int
    location: int

class MergeWhenClause(TypedDict, total=False, closed=True):
    matchKind: MergeMatchKind
    commandType: CmdType
    override: OverridingKind
    condition: Node
    targetList: list[Node]
    values: list[Node]

class MinMaxExpr(TypedDict, total=False, closed=True):
    minmaxtype: int
    minmaxcollid: int
    inputcollid: int
    op: MinMaxOp
    args: list[Node]
    location: int

class MultiAssignRef(TypedDict, total=False, closed=True):
    source: Node
    colno: int
    ncolumns: int

class NamedArgExpr(TypedDict, total=False, closed=True):
    arg: Node
    name: str
    argnumber: int
    location: int

class NextValueExpr(TypedDict, total=False, closed=True):
    seqid: int
    typeId: int

class NotifyStmt(TypedDict, total=False, closed=True):
    conditionname: str
    payload: str

class NullIfExpr(TypedDict, total=False, closed=True):
    opno: int
    opresulttype: int
    opretset: bool
    opcollid: int
    inputcollid: int
    args: list[Node]
    location: int

class NullTest(TypedDict, total=False, closed=True):
    arg: Node
    nulltesttype: NullTestType
    argisrow: bool
    location: int

class ObjectWithArgs(TypedDict, total=False, closed=True):
    objname: list[Node]
    objargs: list[Node]
    objfuncargs: list[Node]
    args_unspecified: bool

class OidList(TypedDict, total=False, closed=True):
    items: list[Node]

class OnConflictClause(TypedDict, total=False, closed=True):
    action: OnConflictAction
    infer: InferClause
    targetList: list[Node]
    whereClause: Node
    location: int

class OnConflictExpr(TypedDict, total=False, closed=True):
    action: OnConflictAction
    arbiterElems: list[Node]
    arbiterWhere: Node
    constraint: int
    onConflictSet: list[Node]
    onConflictWhere: Node
    exclRelIndex: int
    exclRelTlist: list[Node]

class OpExpr(TypedDict, total=False, closed=True):
    opno: int
    opresulttype: int
    opretset: bool
    opcollid: int
    inputcollid: int
    args: list[Node]
    location: int

class PLAssignStmt(TypedDict, total=False, closed=True):
    name: str
    indirection: list[Node]
    nnames: int
    val: SelectStmt
    location: int

class Param(TypedDict, total=False, closed=True):
    paramkind: ParamKind
    paramid: int
    paramtype: int
    paramtypmod: int
    paramcollid: int
    location: int

class ParamRef(TypedDict, total=False, closed=True):
    number: int
    location: int

class PartitionBoundSpec(TypedDict, total=False, closed=True):
    strategy: str
    is_default: bool
    modulus: int
    remainder: int
    listdatums: list[Node]
    lowerdatums: list[Node]
    upperdatums: list[Node]
    location: int

class PartitionCmd(TypedDict, total=False, closed=True):
    name: RangeVar
    bound: PartitionBoundSpec
    concurrent: bool

class PartitionElem(TypedDict, total=False, closed=True):
    name: str
    expr: Node
    collation: list[Node]
    opclass: list[Node]
    location: int

class PartitionRangeDatum(TypedDict, total=False, closed=True):
    kind: PartitionRangeDatumKind
    value: Node
    location: int

class PartitionSpec(TypedDict, total=False, closed=True):
    strategy: PartitionStrategy
    partParams: list[Node]
    location: int

class PrepareStmt(TypedDict, total=False, closed=True):
    name: str
    argtypes: list[Node]
    query: Node

class PublicationObjSpec(TypedDict, total=False, closed=True):
    pubobjtype: PublicationObjSpecType
    name: str
    pubtable: PublicationTable
    location: int

class PublicationTable(TypedDict, total=False, closed=True):
    relation: RangeVar
    whereClause: Node
    columns: list[Node]

class Query(TypedDict, total=False, closed=True):
    commandType: CmdType
    querySource: QuerySource
    canSetTag: bool
    utilityStmt: Node
    resultRelation: int
    hasAggs: bool
    hasWindowFuncs: bool
    hasTargetSRFs: bool
    hasSubLinks: bool
    hasDistinctOn: bool
    hasRecursive: bool
    hasModifyingCTE: bool
    hasForUpdate: bool
    hasRowSecurity: bool
    isReturn: bool
    cteList: list[Node]
    rtable: list[Node]
    rteperminfos: list[Node]
    jointree: FromExpr
    mergeActionList: list[Node]
    mergeTargetRelation: int
    mergeJoinCondition: Node
    targetList: list[Node]
    override: OverridingKind
    onConflict: OnConflictExpr
    returningList: list[Node]
    groupClause: list[Node]
    groupDistinct: bool
    groupingSets: list[Node]
    havingQual: Node
    windowClause: list[Node]
    distinctClause: list[Node]
    sortClause: list[Node]
    limitOffset: Node
    limitCount: Node
    limitOption: LimitOption
    rowMarks: list[Node]
    setOperations: Node
    constraintDeps: list[Node]
    withCheckOptions: list[Node]
    stmt_location: int
    stmt_len: int

class RTEPermissionInfo(TypedDict, total=False, closed=True):
    relid: int
    inh: bool
    requiredPerms: int
    checkAsUser: int
    selectedCols: list[int]
    insertedCols: list[int]
    updatedCols: list[int]

class RangeFunction(TypedDict, total=False, closed=True):
    lateral: bool
    ordinality: bool
    is_rowsfrom: bool
    functions: list[Node]
    alias: Alias
    coldeflist: list[Node]

class RangeSubselect(TypedDict, total=False, closed=True):
    lateral: bool
    subquery: Node
    alias: Alias

class RangeTableFunc(TypedDict, total=False, closed=True):
    lateral: bool
    docexpr: Node
    rowexpr: Node
    namespaces: list[Node]
    columns: list[Node]
    alias: Alias
    location: int

class RangeTableFuncCol(TypedDict, total=False, closed=True):
    colname: str
    typeName: TypeName
    for_ordinality: bool
    is_not_null: bool
    colexpr: Node
    coldefexpr: Node
    location: int

class RangeTableSample(TypedDict, total=False, closed=True):
    relation: Node
    method: list[Node]
    args: list[Node]
    repeatable: Node
    location: int

class RangeTblEntry(TypedDict, total=False, closed=True):
    alias: Alias
    eref: Alias
    rtekind: RTEKind
    relid: int
    inh: bool
    relkind: str
    rellockmode: int
    perminfoindex: int
    tablesample: TableSampleClause
    subquery: Query
    security_barrier: bool
    jointype: JoinType
    joinmergedcols: int
    joinaliasvars: list[Node]
    joinleftcols: list[Node]
    joinrightcols: list[Node]
    join_using_alias: Alias
    functions: list[Node]
    funcordinality: bool
    tablefunc: TableFunc
    values_lists: list[Node]
    ctename: str
    ctelevelsup: int
    self_reference: bool
    coltypes: list[Node]
    coltypmods: list[Node]
    colcollations: list[Node]
    enrname: str
    enrtuples: float
    lateral: bool
    inFromCl: bool
    securityQuals: list[Node]

class RangeTblFunction(TypedDict, total=False, closed=True):
    funcexpr: Node
    funccolcount: int
    funccolnames: list[Node]
    funccoltypes: list[Node]
    funccoltypmods: list[Node]
    funccolcollations: list[Node]
    funcparams: list[int]

class RangeTblRef(TypedDict, total=False, closed=True):
    rtindex: int

class RangeVar(TypedDict, total=False, closed=True):
    catalogname: str
    schemaname: str
    relname: str
    inh: bool
    relpersistence: str
    alias: Alias
    location: int

class RawStmt(TypedDict, total=False, closed=True):
    stmt: Node
    stmt_location: int
    stmt_len: int

class ReassignOwnedStmt(TypedDict, total=False, closed=True):
    roles: list[Node]
    newrole: RoleSpec

class RefreshMatViewStmt(TypedDict, total=False, closed=True):
    concurrent: bool
    skipData: bool
    relation: RangeVar

class ReindexStmt(TypedDict, total=False, closed=True):
    kind: ReindexObjectType
    relation: RangeVar
    name: str
    params: list[Node]

class RelabelType(TypedDict, total=False, closed=True):
    arg: Node
    resulttype: int
    resulttypmod: int
    resultcollid: int
    relabelformat: CoercionForm
    location: int

class RenameStmt(TypedDict, total=False, closed=True):
    renameType: ObjectType
    relationType: ObjectType
    relation: RangeVar
    object: Node
    subname: str
    newname: str
    behavior: DropBehavior
    missing_ok: bool

class ReplicaIdentityStmt(TypedDict, total=False, closed=True):
    identity_type: str
    name: str

class ResTarget(TypedDict, total=False, closed=True):
    name: str
    indirection: list[Node]
    val: Node
    location: int

class ReturnStmt(TypedDict, total=False, closed=True):
    returnval: Node

class RoleSpec(TypedDict, total=False, closed=True):
    roletype: RoleSpecType
    rolename: str
    location: int

class RowCompareExpr(TypedDict, total=False, closed=True):
    rctype: RowCompareType
    opnos: list[Node]
    opfamilies: list[Node]
    inputcollids: list[Node]
    largs: list[Node]
    rargs: list[Node]

class RowExpr(TypedDict, total=False, closed=True):
    args: list[Node]
    row_typeid: int
    row_format: CoercionForm
    colnames: list[Node]
    location: int

class RowMarkClause(TypedDict, total=False, closed=True):
    rti: int
    strength: LockClauseStrength
    waitPolicy: LockWaitPolicy
    pushedDown: bool

class RuleStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    rulename: str
    whereClause: Node
    event: CmdType
    instead: bool
    actions: list[Node]
    replace: bool

class SQLValueFunction(TypedDict, total=False, closed=True):
    op: SQLValueFunctionOp
    type: int
    typmod: int
    location: int

class ScalarArrayOpExpr(TypedDict, total=False, closed=True):
    opno: int
    useOr: bool
    inputcollid: int
    args: list[Node]
    location: int

class SecLabelStmt(TypedDict, total=False, closed=True):
    objtype: ObjectType
    object: Node
    provider: str
    label: str

class SelectStmt(TypedDict, total=False, closed=True):
    distinctClause: list[Node]
    intoClause: IntoClause
    targetList: list[Node]
    fromClause: list[Node]
    whereClause: Node
    groupClause: list[Node]
    groupDistinct: bool
    havingClause: Node
    windowClause: list[Node]
    valuesLists: list[Node]
    sortClause: list[Node]
    limitOffset: Node
    limitCount: Node
    limitOption: LimitOption
    lockingClause: list[Node]
    withClause: WithClause
    op: SetOperation
    all: bool
    larg: SelectStmt
    rarg: SelectStmt

class SetOperationStmt(TypedDict, total=False, closed=True):
    op: SetOperation
    all: bool
    larg: Node
    rarg: Node
    colTypes: list[Node]
    colTypmods: list[Node]
    colCollations: list[Node]
    groupClauses: list[Node]

class SetToDefault(TypedDict, total=False, closed=True):
    typeId: int
    typeMod: int
    collation: int
    location: int

class SinglePartitionSpec(TypedDict, total=False, closed=True):
    pass

class SortBy(TypedDict, total=False, closed=True):
    node: Node
    sortby_dir: SortByDir
    sortby_nulls: SortByNulls
    useOp: list[Node]
    location: int

class SortGroupClause(TypedDict, total=False, closed=True):
    tleSortGroupRef: int
    eqop: int
    sortop: int
    nulls_first: bool
    hashable: bool

class StatsElem(TypedDict, total=False, closed=True):
    name: str
    expr: Node

class String(TypedDict, total=False, closed=True):
    sval: str

class SubLink(TypedDict, total=False, closed=True):
    subLinkType: SubLinkType
    subLinkId: int
    testexpr: Node
    operName: list[Node]
    subselect: Node
    location: int

class SubPlan(TypedDict, total=False, closed=True):
    subLinkType: SubLinkType
    testexpr: Node
    paramIds: list[Node]
    plan_id: int
    plan_name: str
    firstColType: int
    firstColTypmod: int
    firstColCollation: int
    useHashTable: bool
    unknownEqFalse: bool
    parallel_safe: bool
    setParam: list[Node]
    parParam: list[Node]
    args: list[Node]
    startup_cost: float
    per_call_cost: float

class SubscriptingRef(TypedDict, total=False, closed=True):
    refcontainertype: int
    refelemtype: int
    refrestype: int
    reftypmod: int
    refcollid: int
    refupperindexpr: list[Node]
    reflowerindexpr: list[Node]
    refexpr: Node
    refassgnexpr: Node

class TableFunc(TypedDict, total=False, closed=True):
    functype: TableFuncType
    ns_uris: list[Node]
    ns_names: list[Node]
    docexpr: Node
    rowexpr: Node
    colnames: list[Node]
    coltypes: list[Node]
    coltypmods: list[Node]
    colcollations: list[Node]
    colexprs: list[Node]
    coldefexprs: list[Node]
    colvalexprs: list[Node]
    passingvalexprs: list[Node]
    notnulls: list[int]
    plan: Node
    ordinalitycol: int
    location: int

class TableLikeClause(TypedDict, total=False, closed=True):
    relation: RangeVar
    options: int
    relationOid: int

class TableSampleClause(TypedDict, total=False, closed=True):
    tsmhandler: int
    args: list[Node]
    repeatable: Node

class TargetEntry(TypedDict, total=False, closed=True):
    expr: Node
    resno: int
    resname: str
    ressortgroupref: int
    resorigtbl: int
    resorigcol: int
    resjunk: bool

class TransactionStmt(TypedDict, total=False, closed=True):
    kind: TransactionStmtKind
    options: list[Node]
    savepoint_name: str
    gid: str
    chain: bool
    location: int

class TriggerTransition(TypedDict, total=False, closed=True):
    name: str
    isNew: bool
    isTable: bool

class TruncateStmt(TypedDict, total=False, closed=True):
    relations: list[Node]
    restart_seqs: bool
    behavior: DropBehavior

class TypeCast(TypedDict, total=False, closed=True):
    arg: Node
    typeName: TypeName
    location: int

class TypeName(TypedDict, total=False, closed=True):
    names: list[Node]
    typeOid: int
    setof: bool
    pct_type: bool
    typmods: list[Node]
    typemod: int
    arrayBounds: list[Node]
    location: int

class UnlistenStmt(TypedDict, total=False, closed=True):
    conditionname: str

class UpdateStmt(TypedDict, total=False, closed=True):
    relation: RangeVar
    targetList: list[Node]
    whereClause: Node
    fromClause: list[Node]
    returningList: list[Node]
    withClause: WithClause

class VacuumRelation(TypedDict, total=False, closed=True):
    relation: RangeVar
    oid: int
    va_cols: list[Node]

class VacuumStmt(TypedDict, total=False, closed=True):
    options: list[Node]
    rels: list[Node]
    is_vacuumcmd: bool

class Var(TypedDict, total=False, closed=True):
    varno: int
    varattno: int
    vartype: int
    vartypmod: int
    varcollid: int
    varnullingrels: list[int]
    varlevelsup: int
    location: int

class VariableSetStmt(TypedDict, total=False, closed=True):
    kind: VariableSetKind
    name: str
    args: list[Node]
    is_local: bool

class VariableShowStmt(TypedDict, total=False, closed=True):
    name: str

class ViewStmt(TypedDict, total=False, closed=True):
    view: RangeVar
    aliases: list[Node]
    query: Node
    replace: bool
    options: list[Node]
    withCheckOption: ViewCheckOption

class WindowClause(TypedDict, total=False, closed=True):
    name: str
    refname: str
    partitionClause: list[Node]
    orderClause: list[Node]
    frameOptions: int
    startOffset: Node
    endOffset: Node
    startInRangeFunc: int
    endInRangeFunc: int
    inRangeColl: int
    inRangeAsc: bool
    inRangeNullsFirst: bool
    winref: int
    copiedOrder: bool

class WindowDef(TypedDict, total=False, closed=True):
    name: str
    refname: str
    partitionClause: list[Node]
    orderClause: list[Node]
    frameOptions: int
    startOffset: Node
    endOffset: Node
    location: int

class WindowFunc(TypedDict, total=False, closed=True):
    winfnoid: int
    wintype: int
    wincollid: int
    inputcollid: int
    args: list[Node]
    aggfilter: Node
    runCondition: list[Node]
    winref: int
    winstar: bool
    winagg: bool
    location: int

class WindowFuncRunCondition(TypedDict, total=False, closed=True):
    opno: int
    inputcollid: int
    wfunc_left: bool
    arg: Node

class WithCheckOption(TypedDict, total=False, closed=True):
    kind: WCOKind
    relname: str
    polname: str
    qual: Node
    cascaded: bool

class WithClause(TypedDict, total=False, closed=True):
    ctes: list[Node]
    recursive: bool
    location: int

class XmlExpr(TypedDict, total=False, closed=True):
    op: XmlExprOp
    name: str
    named_args: list[Node]
    arg_names: list[Node]
    args: list[Node]
    xmloption: XmlOptionType
    indent: bool
    type: int
    typmod: int
    location: int

class XmlSerialize(TypedDict, total=False, closed=True):
    xmloption: XmlOptionType
    expr: Node
    typeName: TypeName
    indent: bool
    location: int

ChangeStmt: TypeAlias = InsertStmt | UpdateStmt | DeleteStmt | MergeStmt
A_Expr_Kind: TypeAlias = Literal[
    "AEXPR_OP",
    "AEXPR_OP_ANY",
    "AEXPR_OP_ALL",
    "AEXPR_DISTINCT",
    "AEXPR_NOT_DISTINCT",
    "AEXPR_NULLIF",
    "AEXPR_IN",
    "AEXPR_LIKE",
    "AEXPR_ILIKE",
    "AEXPR_SIMILAR",
    "AEXPR_BETWEEN",
    "AEXPR_NOT_BETWEEN",
    "AEXPR_BETWEEN_SYM",
    "AEXPR_NOT_BETWEEN_SYM",
]
AggSplit: TypeAlias = Literal["AGGSPLIT_SIMPLE", "AGGSPLIT_INITIAL_SERIAL", "AGGSPLIT_FINAL_DESERIAL"]
AlterPublicationAction: TypeAlias = Literal["AP_AddObjects", "AP_DropObjects", "AP_SetObjects"]
AlterSubscriptionType: TypeAlias = Literal[
    "ALTER_SUBSCRIPTION_OPTIONS",
    "ALTER_SUBSCRIPTION_CONNECTION",
    "ALTER_SUBSCRIPTION_SET_PUBLICATION",
    "ALTER_SUBSCRIPTION_ADD_PUBLICATION",
    "ALTER_SUBSCRIPTION_DROP_PUBLICATION",
    "ALTER_SUBSCRIPTION_REFRESH",
    "ALTER_SUBSCRIPTION_ENABLED",
    "ALTER_SUBSCRIPTION_SKIP",
]
AlterTSConfigType: TypeAlias = Literal[
    "ALTER_TSCONFIG_ADD_MAPPING",
    "ALTER_TSCONFIG_ALTER_MAPPING_FOR_TOKEN",
    "ALTER_TSCONFIG_REPLACE_DICT",
    "ALTER_TSCONFIG_REPLACE_DICT_FOR_TOKEN",
    "ALTER_TSCONFIG_DROP_MAPPING",
]
AlterTableType: TypeAlias = Literal[
    "AT_AddColumn",
    "AT_AddColumnToView",
    "AT_ColumnDefault",
    "AT_CookedColumnDefault",
    "AT_DropNotNull",
    "AT_SetNotNull",
    "AT_SetExpression",
    "AT_DropExpression",
    "AT_CheckNotNull",
    "AT_SetStatistics",
    "AT_SetOptions",
    "AT_ResetOptions",
    "AT_SetStorage",
    "AT_SetCompression",
    "AT_DropColumn",
    "AT_AddIndex",
    "AT_ReAddIndex",
    "AT_AddConstraint",
    "AT_ReAddConstraint",
    "AT_ReAddDomainConstraint",
    "AT_AlterConstraint",
    "AT_ValidateConstraint",
    "AT_AddIndexConstraint",
    "AT_DropConstraint",
    "AT_ReAddComment",
    "AT_AlterColumnType",
    "AT_AlterColumnGenericOptions",
    "AT_ChangeOwner",
    "AT_ClusterOn",
    "AT_DropCluster",
    "AT_SetLogged",
    "AT_SetUnLogged",
    "AT_DropOids",
    "AT_SetAccessMethod",
    "AT_SetTableSpace",
    "AT_SetRelOptions",
    "AT_ResetRelOptions",
    "AT_ReplaceRelOptions",
    "AT_EnableTrig",
    "AT_EnableAlwaysTrig",
    "AT_EnableReplicaTrig",
    "AT_DisableTrig",
    "AT_EnableTrigAll",
    "AT_DisableTrigAll",
    "AT_EnableTrigUser",
    "AT_DisableTrigUser",
    "AT_EnableRule",
    "AT_EnableAlwaysRule",
    "AT_EnableReplicaRule",
    "AT_DisableRule",
    "AT_AddInherit",
    "AT_DropInherit",
    "AT_AddOf",
    "AT_DropOf",
    "AT_ReplicaIdentity",
    "AT_EnableRowSecurity",
    "AT_DisableRowSecurity",
    "AT_ForceRowSecurity",
    "AT_NoForceRowSecurity",
    "AT_GenericOptions",
    "AT_AttachPartition",
    "AT_DetachPartition",
    "AT_DetachPartitionFinalize",
    "AT_AddIdentity",
    "AT_SetIdentity",
    "AT_DropIdentity",
    "AT_ReAddStatistics",
]
BoolExprType: TypeAlias = Literal["AND_EXPR", "OR_EXPR", "NOT_EXPR"]
BoolTestType: TypeAlias = Literal["IS_TRUE", "IS_NOT_TRUE", "IS_FALSE", "IS_NOT_FALSE", "IS_UNKNOWN", "IS_NOT_UNKNOWN"]
CTEMaterialize: TypeAlias = Literal["CTEMaterializeDefault", "CTEMaterializeAlways", "CTEMaterializeNever"]
CmdType: TypeAlias = Literal[
    "CMD_UNKNOWN",
    "CMD_SELECT",
    "CMD_UPDATE",
    "CMD_INSERT",
    "CMD_DELETE",
    "CMD_MERGE",
    "CMD_UTILITY",
    "CMD_NOTHING",
]
CoercionContext: TypeAlias = Literal[
    "COERCION_IMPLICIT",
    "COERCION_ASSIGNMENT",
    "COERCION_PLPGSQL",
    "COERCION_EXPLICIT",
]
CoercionForm: TypeAlias = Literal[
    "COERCE_EXPLICIT_CALL",
    "COERCE_EXPLICIT_CAST",
    "COERCE_IMPLICIT_CAST",
    "COERCE_SQL_SYNTAX",
]
ConstrType: TypeAlias = Literal[
    "CONSTR_NULL",
    "CONSTR_NOTNULL",
    "CONSTR_DEFAULT",
    "CONSTR_IDENTITY",
    "CONSTR_GENERATED",
    "CONSTR_CHECK",
    "CONSTR_PRIMARY",
    "CONSTR_UNIQUE",
    "CONSTR_EXCLUSION",
    "CONSTR_FOREIGN",
    "CONSTR_ATTR_DEFERRABLE",
    "CONSTR_ATTR_NOT_DEFERRABLE",
    "CONSTR_ATTR_DEFERRED",
    "CONSTR_ATTR_IMMEDIATE",
]
DefElemAction: TypeAlias = Literal["DEFELEM_UNSPEC", "DEFELEM_SET", "DEFELEM_ADD", "DEFELEM_DROP"]
DiscardMode: TypeAlias = Literal["DISCARD_ALL", "DISCARD_PLANS", "DISCARD_SEQUENCES", "DISCARD_TEMP"]
DropBehavior: TypeAlias = Literal["DROP_RESTRICT", "DROP_CASCADE"]
FetchDirection: TypeAlias = Literal["FETCH_FORWARD", "FETCH_BACKWARD", "FETCH_ABSOLUTE", "FETCH_RELATIVE"]
FunctionParameterMode: TypeAlias = Literal[
    "FUNC_PARAM_IN",
    "FUNC_PARAM_OUT",
    "FUNC_PARAM_INOUT",
    "FUNC_PARAM_VARIADIC",
    "FUNC_PARAM_TABLE",
    "FUNC_PARAM_DEFAULT",
]
GrantTargetType: TypeAlias = Literal["ACL_TARGET_OBJECT", "ACL_TARGET_ALL_IN_SCHEMA", "ACL_TARGET_DEFAULTS"]
GroupingSetKind: TypeAlias = Literal[
    "GROUPING_SET_EMPTY",
    "GROUPING_SET_SIMPLE",
    "GROUPING_SET_ROLLUP",
    "GROUPING_SET_CUBE",
    "GROUPING_SET_SETS",
]
ImportForeignSchemaType: TypeAlias = Literal[
    "FDW_IMPORT_SCHEMA_ALL",
    "FDW_IMPORT_SCHEMA_LIMIT_TO",
    "FDW_IMPORT_SCHEMA_EXCEPT",
]
JoinType: TypeAlias = Literal[
    "JOIN_INNER",
    "JOIN_LEFT",
    "JOIN_FULL",
    "JOIN_RIGHT",
    "JOIN_SEMI",
    "JOIN_ANTI",
    "JOIN_RIGHT_ANTI",
    "JOIN_UNIQUE_OUTER",
    "JOIN_UNIQUE_INNER",
]
JsonBehaviorType: TypeAlias = Literal[
    "JSON_BEHAVIOR_NULL",
    "JSON_BEHAVIOR_ERROR",
    "JSON_BEHAVIOR_EMPTY",
    "JSON_BEHAVIOR_TRUE",
    "JSON_BEHAVIOR_FALSE",
    "JSON_BEHAVIOR_UNKNOWN",
    "JSON_BEHAVIOR_EMPTY_ARRAY",
    "JSON_BEHAVIOR_EMPTY_OBJECT",
    "JSON_BEHAVIOR_DEFAULT",
]
JsonConstructorType: TypeAlias = Literal[
    "JSCTOR_JSON_OBJECT",
    "JSCTOR_JSON_ARRAY",
    "JSCTOR_JSON_OBJECTAGG",
    "JSCTOR_JSON_ARRAYAGG",
    "JSCTOR_JSON_PARSE",
    "JSCTOR_JSON_SCALAR",
    "JSCTOR_JSON_SERIALIZE",
]
JsonEncoding: TypeAlias = Literal["JS_ENC_DEFAULT", "JS_ENC_UTF8", "JS_ENC_UTF16", "JS_ENC_UTF32"]
JsonExprOp: TypeAlias = Literal["JSON_EXISTS_OP", "JSON_QUERY_OP", "JSON_VALUE_OP", "JSON_TABLE_OP"]
JsonFormatType: TypeAlias = Literal["JS_FORMAT_DEFAULT", "JS_FORMAT_JSON", "JS_FORMAT_JSONB"]
JsonQuotes: TypeAlias = Literal["JS_QUOTES_UNSPEC", "JS_QUOTES_KEEP", "JS_QUOTES_OMIT"]
JsonTableColumnType: TypeAlias = Literal[
    "JTC_FOR_ORDINALITY",
    "JTC_REGULAR",
    "JTC_EXISTS",
    "JTC_FORMATTED",
    "JTC_NESTED",
]
JsonValueType: TypeAlias = Literal["JS_TYPE_ANY", "JS_TYPE_OBJECT", "JS_TYPE_ARRAY", "JS_TYPE_SCALAR"]
JsonWrapper: TypeAlias = Literal["JSW_UNSPEC", "JSW_NONE", "JSW_CONDITIONAL", "JSW_UNCONDITIONAL"]
LimitOption: TypeAlias = Literal["LIMIT_OPTION_DEFAULT", "LIMIT_OPTION_COUNT", "LIMIT_OPTION_WITH_TIES"]
LockClauseStrength: TypeAlias = Literal[
    "LCS_NONE",
    "LCS_FORKEYSHARE",
    "LCS_FORSHARE",
    "LCS_FORNOKEYUPDATE",
    "LCS_FORUPDATE",
]
LockWaitPolicy: TypeAlias = Literal["LockWaitBlock", "LockWaitSkip", "LockWaitError"]
MergeMatchKind: TypeAlias = Literal[
    "MERGE_WHEN_MATCHED",
    "MERGE_WHEN_NOT_MATCHED_BY_SOURCE",
    "MERGE_WHEN_NOT_MATCHED_BY_TARGET",
]
MinMaxOp: TypeAlias = Literal["IS_GREATEST", "IS_LEAST"]
NullTestType: TypeAlias = Literal["IS_NULL", "IS_NOT_NULL"]
ObjectType: TypeAlias = Literal[
    "OBJECT_ACCESS_METHOD",
    "OBJECT_AGGREGATE",
    "OBJECT_AMOP",
    "OBJECT_AMPROC",
    "OBJECT_ATTRIBUTE",
    "OBJECT_CAST",
    "OBJECT_COLUMN",
    "OBJECT_COLLATION",
    "OBJECT_CONVERSION",
    "OBJECT_DATABASE",
    "OBJECT_DEFAULT",
    "OBJECT_DEFACL",
    "OBJECT_DOMAIN",
    "OBJECT_DOMCONSTRAINT",
    "OBJECT_EVENT_TRIGGER",
    "OBJECT_EXTENSION",
    "OBJECT_FDW",
    "OBJECT_FOREIGN_SERVER",
    "OBJECT_FOREIGN_TABLE",
    "OBJECT_FUNCTION",
    "OBJECT_INDEX",
    "OBJECT_LANGUAGE",
    "OBJECT_LARGEOBJECT",
    "OBJECT_MATVIEW",
    "OBJECT_OPCLASS",
    "OBJECT_OPERATOR",
    "OBJECT_OPFAMILY",
    "OBJECT_PARAMETER_ACL",
    "OBJECT_POLICY",
    "OBJECT_PROCEDURE",
    "OBJECT_PUBLICATION",
    "OBJECT_PUBLICATION_NAMESPACE",
    "OBJECT_PUBLICATION_REL",
    "OBJECT_ROLE",
    "OBJECT_ROUTINE",
    "OBJECT_RULE",
    "OBJECT_SCHEMA",
    "OBJECT_SEQUENCE",
    "OBJECT_SUBSCRIPTION",
    "OBJECT_STATISTIC_EXT",
    "OBJECT_TABCONSTRAINT",
    "OBJECT_TABLE",
    "OBJECT_TABLESPACE",
    "OBJECT_TRANSFORM",
    "OBJECT_TRIGGER",
    "OBJECT_TSCONFIGURATION",
    "OBJECT_TSDICTIONARY",
    "OBJECT_TSPARSER",
    "OBJECT_TSTEMPLATE",
    "OBJECT_TYPE",
    "OBJECT_USER_MAPPING",
    "OBJECT_VIEW",
]
OnCommitAction: TypeAlias = Literal["ONCOMMIT_NOOP", "ONCOMMIT_PRESERVE_ROWS", "ONCOMMIT_DELETE_ROWS", "ONCOMMIT_DROP"]
OnConflictAction: TypeAlias = Literal["ONCONFLICT_NONE", "ONCONFLICT_NOTHING", "ONCONFLICT_UPDATE"]
OverridingKind: TypeAlias = Literal["OVERRIDING_NOT_SET", "OVERRIDING_USER_VALUE", "OVERRIDING_SYSTEM_VALUE"]
ParamKind: TypeAlias = Literal["PARAM_EXTERN", "PARAM_EXEC", "PARAM_SUBLINK", "PARAM_MULTIEXPR"]
PartitionRangeDatumKind: TypeAlias = Literal[
    "PARTITION_RANGE_DATUM_MINVALUE",
    "PARTITION_RANGE_DATUM_VALUE",
    "PARTITION_RANGE_DATUM_MAXVALUE",
]
PartitionStrategy: TypeAlias = Literal["PARTITION_STRATEGY_LIST", "PARTITION_STRATEGY_RANGE", "PARTITION_STRATEGY_HASH"]
PublicationObjSpecType: TypeAlias = Literal[
    "PUBLICATIONOBJ_TABLE",
    "PUBLICATIONOBJ_TABLES_IN_SCHEMA",
    "PUBLICATIONOBJ_TABLES_IN_CUR_SCHEMA",
    "PUBLICATIONOBJ_CONTINUATION",
]
QuerySource: TypeAlias = Literal[
    "QSRC_ORIGINAL",
    "QSRC_PARSER",
    "QSRC_INSTEAD_RULE",
    "QSRC_QUAL_INSTEAD_RULE",
    "QSRC_NON_INSTEAD_RULE",
]
RTEKind: TypeAlias = Literal[
    "RTE_RELATION",
    "RTE_SUBQUERY",
    "RTE_JOIN",
    "RTE_FUNCTION",
    "RTE_TABLEFUNC",
    "RTE_VALUES",
    "RTE_CTE",
    "RTE_NAMEDTUPLESTORE",
    "RTE_RESULT",
]
ReindexObjectType: TypeAlias = Literal[
    "REINDEX_OBJECT_INDEX",
    "REINDEX_OBJECT_TABLE",
    "REINDEX_OBJECT_SCHEMA",
    "REINDEX_OBJECT_SYSTEM",
    "REINDEX_OBJECT_DATABASE",
]
RoleSpecType: TypeAlias = Literal[
    "ROLESPEC_CSTRING",
    "ROLESPEC_CURRENT_ROLE",
    "ROLESPEC_CURRENT_USER",
    "ROLESPEC_SESSION_USER",
    "ROLESPEC_PUBLIC",
]
RoleStmtType: TypeAlias = Literal["ROLESTMT_ROLE", "ROLESTMT_USER", "ROLESTMT_GROUP"]
RowCompareType: TypeAlias = Literal[
    "ROWCOMPARE_LT",
    "ROWCOMPARE_LE",
    "ROWCOMPARE_EQ",
    "ROWCOMPARE_GE",
    "ROWCOMPARE_GT",
    "ROWCOMPARE_NE",
]
SQLValueFunctionOp: TypeAlias = Literal[
    "SVFOP_CURRENT_DATE",
    "SVFOP_CURRENT_TIME",
    "SVFOP_CURRENT_TIME_N",
    "SVFOP_CURRENT_TIMESTAMP",
    "SVFOP_CURRENT_TIMESTAMP_N",
    "SVFOP_LOCALTIME",
    "SVFOP_LOCALTIME_N",
    "SVFOP_LOCALTIMESTAMP",
    "SVFOP_LOCALTIMESTAMP_N",
    "SVFOP_CURRENT_ROLE",
    "SVFOP_CURRENT_USER",
    "SVFOP_USER",
    "SVFOP_SESSION_USER",
    "SVFOP_CURRENT_CATALOG",
    "SVFOP_CURRENT_SCHEMA",
]
SetOperation: TypeAlias = Literal["SETOP_NONE", "SETOP_UNION", "SETOP_INTERSECT", "SETOP_EXCEPT"]
SortByDir: TypeAlias = Literal["SORTBY_DEFAULT", "SORTBY_ASC", "SORTBY_DESC", "SORTBY_USING"]
SortByNulls: TypeAlias = Literal["SORTBY_NULLS_DEFAULT", "SORTBY_NULLS_FIRST", "SORTBY_NULLS_LAST"]
SubLinkType: TypeAlias = Literal[
    "EXISTS_SUBLINK",
    "ALL_SUBLINK",
    "ANY_SUBLINK",
    "ROWCOMPARE_SUBLINK",
    "EXPR_SUBLINK",
    "MULTIEXPR_SUBLINK",
    "ARRAY_SUBLINK",
    "CTE_SUBLINK",
]
TableFuncType: TypeAlias = Literal["TFT_XMLTABLE", "TFT_JSON_TABLE"]
TransactionStmtKind: TypeAlias = Literal[
    "TRANS_STMT_BEGIN",
    "TRANS_STMT_START",
    "TRANS_STMT_COMMIT",
    "TRANS_STMT_ROLLBACK",
    "TRANS_STMT_SAVEPOINT",
    "TRANS_STMT_RELEASE",
    "TRANS_STMT_ROLLBACK_TO",
    "TRANS_STMT_PREPARE",
    "TRANS_STMT_COMMIT_PREPARED",
    "TRANS_STMT_ROLLBACK_PREPARED",
]
VariableSetKind: TypeAlias = Literal[
    "VAR_SET_VALUE",
    "VAR_SET_DEFAULT",
    "VAR_SET_CURRENT",
    "VAR_SET_MULTI",
    "VAR_RESET",
    "VAR_RESET_ALL",
]
ViewCheckOption: TypeAlias = Literal["NO_CHECK_OPTION", "LOCAL_CHECK_OPTION", "CASCADED_CHECK_OPTION"]
WCOKind: TypeAlias = Literal[
    "WCO_VIEW_CHECK",
    "WCO_RLS_INSERT_CHECK",
    "WCO_RLS_UPDATE_CHECK",
    "WCO_RLS_CONFLICT_CHECK",
    "WCO_RLS_MERGE_UPDATE_CHECK",
    "WCO_RLS_MERGE_DELETE_CHECK",
]
XmlExprOp: TypeAlias = Literal[
    "IS_XMLCONCAT",
    "IS_XMLELEMENT",
    "IS_XMLFOREST",
    "IS_XMLPARSE",
    "IS_XMLPI",
    "IS_XMLROOT",
    "IS_XMLSERIALIZE",
    "IS_DOCUMENT",
]
XmlOptionType: TypeAlias = Literal["XMLOPTION_DOCUMENT", "XMLOPTION_CONTENT"]
