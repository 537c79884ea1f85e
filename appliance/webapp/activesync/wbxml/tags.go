package wbxml

import "strings"

// firstTag is the token of the first tag of a code page.
const firstTag = 5

// codePages lists the tags of each code page in token order (MS-ASWBXML section 2.1.2.1). A hyphen is a token that we do not use.
var codePages = map[byte]struct{ space, tags string }{
	0: {"AirSync", `Sync Responses Add Change Delete Fetch SyncKey ClientId ServerId Status Collection Class - CollectionId
		GetChanges MoreAvailable WindowSize Commands Options FilterType Truncation - Conflict Collections
		ApplicationData DeletesAsMoves - Supported SoftDelete MIMESupport MIMETruncation Wait Limit Partial
		ConversationMode MaxItems HeartbeatInterval`},
	1: {"Contacts", `Anniversary AssistantName AssistantPhoneNumber Birthday - - - Business2PhoneNumber BusinessAddressCity
		BusinessAddressCountry BusinessAddressPostalCode BusinessAddressState BusinessAddressStreet
		BusinessFaxNumber BusinessPhoneNumber CarPhoneNumber Categories Category Children Child CompanyName
		Department Email1Address Email2Address Email3Address FileAs FirstName Home2PhoneNumber HomeAddressCity
		HomeAddressCountry HomeAddressPostalCode HomeAddressState HomeAddressStreet HomeFaxNumber HomePhoneNumber
		JobTitle LastName MiddleName MobilePhoneNumber OfficeLocation OtherAddressCity OtherAddressCountry
		OtherAddressPostalCode OtherAddressState OtherAddressStreet PagerNumber RadioPhoneNumber Spouse Suffix
		Title WebPage YomiCompanyName YomiFirstName YomiLastName - Picture Alias WeightedRank`},
	2: {"Email", `- - - - - - - - - - DateReceived - DisplayTo Importance MessageClass Subject Read To Cc From ReplyTo
		AllDayEvent Categories Category DtStamp EndTime InstanceType BusyStatus Location MeetingRequest Organizer
		RecurrenceId Reminder ResponseRequested Recurrences Recurrence Type Until Occurrences Interval DayOfWeek
		DayOfMonth WeekOfMonth MonthOfYear StartTime Sensitivity TimeZone GlobalObjId ThreadTopic - - -
		InternetCPID Flag Status ContentClass FlagType CompleteTime DisallowNewTimeProposal`},
	4: {"Calendar", `Timezone AllDayEvent Attendees Attendee Email Name - - BusyStatus Categories Category - DtStamp EndTime
		Exception Exceptions Deleted ExceptionStartTime Location MeetingStatus OrganizerEmail OrganizerName
		Recurrence Type Until Occurrences Interval DayOfWeek DayOfMonth WeekOfMonth MonthOfYear Reminder
		Sensitivity Subject StartTime UID AttendeeStatus AttendeeType - - - - - - - - DisallowNewTimeProposal
		ResponseRequested AppointmentReplyTime ResponseType CalendarType IsLeapMonth FirstDayOfWeek
		OnlineMeetingConfLink OnlineMeetingExternalLink ClientUid`},
	5: {"Move", `MoveItems Move SrcMsgId SrcFldId DstFldId Response Status DstMsgId`},
	6: {"GetItemEstimate", `GetItemEstimate - Collections Collection Class CollectionId - Estimate Response Status`},
	7: {"FolderHierarchy", `- - DisplayName ServerId ParentId Type - Status - Changes Add Delete Update SyncKey FolderCreate
		FolderDelete FolderUpdate FolderSync Count`},
	8: {"MeetingResponse", `CalendarId CollectionId MeetingResponse RequestId Request Result Status UserResponse - InstanceId -
		ProposedStartTime ProposedEndTime SendResponse`},
	10: {"ResolveRecipients", `ResolveRecipients Response Status Type Recipient DisplayName EmailAddress Certificates Certificate
		MiniCertificate Options To CertificateRetrieval RecipientCount MaxCertificates MaxAmbiguousRecipients
		CertificateCount Availability StartTime EndTime MergedFreeBusy Picture MaxSize Data MaxPictures`},
	12: {"Contacts2", `CustomerId GovernmentId IMAddress IMAddress2 IMAddress3 ManagerName CompanyMainPhone AccountName NickName
		MMS`},
	13: {"Ping", `Ping - Status HeartbeatInterval Folders Folder Id Class MaxFolders`},
	14: {"Provision", `Provision Policies Policy PolicyType PolicyKey Data Status RemoteWipe EASProvisionDoc
		DevicePasswordEnabled - - - - AttachmentsEnabled MinDevicePasswordLength MaxInactivityTimeDeviceLock - -
		AllowSimpleDevicePassword - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - -
		AccountOnlyRemoteWipe`},
	15: {"Search", `Search - Store Name Query Options Range Status Response Result Properties Total EqualTo Value And Or
		FreeText - DeepTraversal LongId RebuildResults LessThan GreaterThan - - UserName Password ConversationId
		Picture MaxSize MaxPictures`},
	16: {"GAL", `DisplayName Phone Office Title Company Alias FirstName LastName HomePhone MobilePhone EmailAddress
		Picture Status Data`},
	17: {"AirSyncBase", `BodyPreference Type TruncationSize AllOrNone - Body Data EstimatedDataSize Truncated Attachments
		Attachment DisplayName FileReference Method ContentId ContentLocation IsInline NativeBodyType ContentType
		Preview BodyPartPreference BodyPart Status Add Delete ClientId Content Location Annotation Street City
		State Country PostalCode Latitude Longitude Accuracy Altitude AltitudeAccuracy LocationUri InstanceId`},
	18: {"Settings", `Settings Status Get Set Oof OofState StartTime EndTime OofMessage AppliesToInternal
		AppliesToExternalKnown AppliesToExternalUnknown Enabled ReplyMessage BodyType DevicePassword Password
		DeviceInformation Model IMEI FriendlyName OS OSLanguage PhoneNumber UserInformation EmailAddresses
		SMTPAddress UserAgent EnableOutboundSMS MobileOperator PrimarySmtpAddress Accounts Account AccountId
		AccountName UserDisplayName SendDisabled - RightsManagementInformation`},
	20: {"ItemOperations", `ItemOperations Fetch Store Options Range Total Properties Data Status Response Version Schema Part
		EmptyFolderContents DeleteSubFolders UserName Password Move DstFldId ConversationId MoveAlways`},
	21: {"ComposeMail", `SendMail SmartForward SmartReply SaveInSentItems ReplaceMime - Source FolderId ItemId LongId InstanceId
		Mime ClientId Status AccountId - Forwardees Forwardee Name Email`},
	22: {"Email2", `- - - - ConversationId ConversationIndex LastVerbExecuted LastVerbExecutionTime ReceivedAsBcc Sender
		CalendarType IsLeapMonth AccountId FirstDayOfWeek MeetingMessageType - IsDraft Bcc Send`},
	25: {"Find", `Find SearchId ExecuteSearch MailBoxSearchCriterion Query Status FreeText Options Range DeepTraversal - -
		Response Result Properties Preview HasAttachments Total DisplayCc DisplayBcc GalSearchCriterion`},
}

type token struct{ page, tag byte }

type qualifiedName struct{ space, name string }

var namesByToken, tokensByName = indexTags()

func indexTags() (map[token]qualifiedName, map[qualifiedName]token) {
	names := map[token]qualifiedName{}
	tokens := map[qualifiedName]token{}
	for number, page := range codePages {
		for i, tag := range strings.Fields(page.tags) {
			if tag == "-" {
				continue
			}
			t := token{number, byte(firstTag + i)}
			name := qualifiedName{page.space, tag}
			names[t] = name
			tokens[name] = t
		}
	}
	return names, tokens
}
